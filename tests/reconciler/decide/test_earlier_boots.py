"""A record counts only for the boot that it describes."""

from clusterctl.views.jobs import job_notes
from clusterctl.views.server import server_view
from clusterctl.views.stored import StoredRecords
from reconciler.decide.fencing.attempts import is_tried
from reconciler.decide.records.jobs import JobRecord, JobRun
from reconciler.decide.records.maintenance import Pause
from reconciler.decide.servers.drain import is_leaving
from reconciler.decide.servers.membership import Standing, standing
from tests.support.decide.build import KEYS, WALL, Scene, boot, dying, written


def test_an_owner_that_was_fenced_in_an_earlier_boot_is_challenged() -> None:
    scene = dying().no_session("n3").fenced("n3", covers=("earlier",))
    assert standing(scene.snapshot(), "n3") is Standing.OFFLINE
    assert written(scene.decide(), KEYS.challenge("n3")) is not None
    assert standing(scene.fenced("n3").snapshot(), "n3") is Standing.FENCED


def test_an_earlier_fence_does_not_answer_a_request_for_a_fence() -> None:
    assert not is_tried(Scene().fenced("n3", covers=("earlier",)).snapshot(), "n3", since=0)
    assert not is_tried(Scene().fenced("n3", power_on_tries=1).snapshot(), "n3", since=0)
    assert is_tried(Scene().fenced("n3").snapshot(), "n3", since=0)


def test_an_earlier_shutdown_does_not_explain_a_crash() -> None:
    scene = dying().no_session("n3")
    assert not is_leaving(scene.cordon("n3", last_boot="earlier").snapshot(), "n3")
    assert is_leaving(scene.cordon("n3", last_boot=boot("n3")).snapshot(), "n3")


def test_a_server_that_came_back_during_a_pause_is_not_switched_on_later() -> None:
    scene = Scene().fenced("n3", covers=("earlier",), power_on_due=True)
    scene.put("pauses", "cluster", Pause(target="cluster", for_s=600, until_wall=WALL + 600))
    assert not written(scene.decide(), KEYS.fence("n3")).power_on_due


def _records(fenced_boot: str) -> StoredRecords:
    snapshot = dying().fenced("n3", covers=(fenced_boot,)).snapshot()
    run = JobRun(tick_wall=1, server="n3", epoch=1, started_wall=1)
    job = JobRecord(resource="j", group="web", schedule="", through_wall=1, next_wall=2, last=run)
    return StoredRecords(
        groups={"web": snapshot.ownerships["web"].record},
        fences={"n3": snapshot.fences["n3"].record},
        jobs={"j": job},
    )


def test_status_does_not_show_an_earlier_fence_as_the_state() -> None:
    assert server_view("n3", _records("earlier")).state == "unknown"
    assert server_view("n3", _records(boot("n3"))).state == "fenced"


def test_a_job_on_a_lost_server_is_not_shown_as_running() -> None:
    assert "is unknown" in next(job_notes(_records("earlier"), WALL))[1]
    assert "did not succeed" in next(job_notes(_records(boot("n3")), WALL))[1]
