"""Watching an update that is under way."""

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest

from clusterctl.cli import procedures
from reconciler.decide.records.maintenance import CLUSTER, Procedure, ProcedureState


async def test_who_watches_again_waits_as_long_as_the_command_may_take(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fields = {"id": "1", "kind": "update", "servers": ("n3",), "server": "n3", "step": "command"}
    asked = Procedure.model_validate(fields)

    async def follow(*_: object, **__: object) -> AsyncIterator[SimpleNamespace]:
        for state in (ProcedureState.RUNNING, ProcedureState.DONE):
            now = asked.model_copy(update={"state": state})
            yield SimpleNamespace(records=SimpleNamespace(procedures={CLUSTER: now}))
            await asyncio.sleep(0)  # lets a time-out that is due take effect

    monkeypatch.setattr(procedures, "SILENT_S", 0.0)
    monkeypatch.setattr(procedures, "follow", follow)
    monkeypatch.setattr(procedures, "say", lambda *_: None)
    assert (await procedures._last_state(None, None, asked)).state is ProcedureState.DONE
