"""An old challenge does not make the only running server suspect."""

import pytest

from clusterctl.views.liveness import doubt
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Answer, Challenge, FenceOutcome, FenceRecord, Session


@pytest.mark.parametrize(("running", "is_suspect"), [(("n1",), False), (("n1", "n2"), True)])
def test_a_challenge_counts_only_while_another_server_runs(
    running: tuple[str, ...], is_suspect: bool
) -> None:
    off = FenceOutcome.CONFIRMED_OFF
    records = StoredRecords(
        fences={"n2": FenceRecord(server="n2", covers=("earlier",), outcome=off, executor="n1")},
        sessions={
            n: Session(server=n, boot_id=f"{n}-boot", incarnation=n, lease=1) for n in running
        },
        challenges={"n1": Challenge(server="n1", challenger="n2", nonce="x")},
        answers={"n1": Answer(server="n1", boot_id="n1-boot", nonce="x", pulse_alive=False)},
    )
    assert bool(doubt("n1", records)) is is_suspect
