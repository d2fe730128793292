"""How `make test` divides the tests between its workers."""

import gc
import os
import signal

import pytest
from hypothesis import settings

from tests.support import stacks

MACHINE = "machine"
"""Labs, namespaces and real services: one after the other, for some look at all that is there."""

# Properties are seeded. `make test` takes the profile with fewer cases.
settings.register_profile("full", max_examples=200, deadline=None, derandomize=True)
settings.register_profile("quick", settings.get_profile("full"), max_examples=40)
settings.load_profile("full")

os.environ.pop("CLUSTERCTL_LANG", None)  # tests read English, whatever the developer does

# A `make` that a test runs must behave like a user's, not like a sub-make of `make test`.
for _name in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "MAKEOVERRIDES", "ARGS"):
    os.environ.pop(_name, None)

# Some tests fork. gRPC's fork handler can wait forever if an earlier test has just closed a
# channel, and no timeout interrupts it. No forked child uses gRPC.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    # `make test &` in a script begins so, and every command that a test interrupts would go on.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_configure() -> None:
    stacks.offer()


@pytest.hookimpl(tryfirst=True)  # xdist 3.8 reads the groups in its own hook of this name
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Keep those of a module together, for its fixtures; stories of the simulator have none."""
    for item in items:
        module = item.nodeid.partition("::")[0]
        is_real = any(map(item.get_closest_marker, ("integration", "faults")))
        group = item.nodeid if "/simulation/" in module else module
        item.add_marker(pytest.mark.xdist_group(MACHINE if is_real else group))


def pytest_collection_finish() -> None:
    """Keep modules and collected tests from the garbage collector: they stay to the end anyway, and
    it would walk through all of them again after each story of the simulator."""
    gc.collect()
    gc.freeze()
