"""Codes of records, and what agents without codes wrote and compare."""

import json

import pytest

from reconciler.decide.records import (
    DELETED,
    RESTARTED,
    Cause,
    CauseCode,
    Cordon,
    Operation,
    OperationKind,
    Ownership,
    Phase,
    Release,
    Requester,
    Verdict,
    name_of,
)


@pytest.mark.parametrize(
    ("text", "code", "detail"),
    [
        ("failed: web-ip: no route", CauseCode.FAILED, "web-ip: no route"),
        ("the server was restarted", CauseCode.RESTARTED, ""),
        ("the group was deleted", CauseCode.DELETED, ""),
        ("drained: n1 is being drained", CauseCode.DRAINED, "n1 is being drained"),
        ("moved by eve", CauseCode.OTHER, "moved by eve"),
    ],
)
def test_a_record_of_the_first_release_is_understood_by_its_text(
    text: str, code: CauseCode, detail: str
) -> None:
    stored = {"group": "web", "epoch": 7, "server": "n1", "boot_id": "b1", "cause": text}
    release = Release.from_bytes(json.dumps(stored).encode())
    assert (release.cause_code, release.because.detail) == (code, detail)
    assert Ownership.from_bytes(json.dumps(stored).encode()).cause_code is code


@pytest.mark.parametrize("cause", [Cause.failed("x"), Cause.drained("x"), RESTARTED, DELETED])
def test_an_agent_of_the_first_release_finds_the_text_that_it_compares(cause: Cause) -> None:
    written = Release(group="web", epoch=7, server="n1", boot_id="b1", **cause.fields())
    stored = json.loads(written.to_bytes())
    del stored["cause_code"]  # it drops what it does not know
    assert Release.from_bytes(json.dumps(stored).encode()).because == cause


def test_a_stored_code_counts_more_than_the_text() -> None:
    stored = {"group": "web", "epoch": 7, "cause": "failed: x", "cause_code": "other"}
    assert Ownership.from_bytes(json.dumps(stored).encode()).cause_code is CauseCode.OTHER


def test_a_code_of_a_newer_release_is_another_cause() -> None:
    stored = {"group": "web", "epoch": 7, "cause": "x", "cause_code": "eclipse"}
    assert Ownership.from_bytes(json.dumps(stored).encode()).cause_code is CauseCode.OTHER


def test_who_asked_is_known_with_and_without_a_code() -> None:
    monitor = name_of(Requester.MONITOR, "web-answers on n1")
    old = Operation(id="1", kind=OperationKind.STOP, target="group/web", who=monitor)
    assert old.requester is Requester.MONITOR
    named_so = {"id": "1", "kind": "stop", "target": "group/web", "who": monitor}
    person = Operation.model_validate({**named_so, "requester": "person"})
    assert person.requester is Requester.PERSON
    assert Cordon(server="n1", who="final action on n1").requester is Requester.FINAL_ACTION
    assert Cordon(server="n1", who="alice@n1").requester is Requester.PERSON


def test_a_verdict_of_the_first_release_is_understood_by_its_texts() -> None:
    old = Verdict(
        group="web",
        phase=Phase.ONLINE,
        reasons=("drained: no other server can run it",),
        next_command="clusterctl status",
    )
    assert (old.stranded, old.is_hint) == (True, True)
    said = old.model_copy(update={"stranded": False, "is_hint": False})
    assert Verdict.from_bytes(said.to_bytes()) == said
