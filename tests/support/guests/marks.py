"""The marks of every test in a virtual machine: long, and with a longer timeout."""

import pytest

guest_test = [pytest.mark.guest, pytest.mark.long, pytest.mark.timeout(900)]
