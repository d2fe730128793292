"""The table of verbs rejects an entry that the API could perform twice."""

from unittest.mock import AsyncMock

import pytest

from clusterctl.actions.verbs import Verb


def test_a_verb_that_runs_itself_names_what_it_writes():
    with pytest.raises(TypeError, match="`writes`"):
        Verb(("server",), run=AsyncMock())
    assert Verb(("server",), run=AsyncMock(), writes=None).writes is None
