"""What other servers found of a resource, before the cluster starts it for the first time."""

from reconciler.decide.local.elsewhere import Elsewhere, elsewhere
from reconciler.decide.records.readiness import ServerReadiness
from reconciler.decide.snapshot import Snapshot
from tests.support.decide.build import Scene, boot


def seen(scene: Scene, *running: str, revision: int | None = None) -> Snapshot:
    """Return the scene after n2 and n3 have looked; the resource runs on `running`."""
    known = scene.snapshot().specs.revision if revision is None else revision
    for server in ("n2", "n3"):
        scene.readiness[server] = ServerReadiness(
            server=server,
            boot_id=boot(server),
            revision=known,
            running=("app",) if server in running else (),
        )
    return scene.snapshot()


def scene() -> Scene:
    return Scene().resource("app").own("n1", proven={})


def test_each_server_looks_before_the_first_start() -> None:
    assert elsewhere(scene().snapshot(), "app") == Elsewhere(silent=("n2", "n3"))
    assert elsewhere(seen(scene()), "app") == Elsewhere()
    assert elsewhere(seen(scene(), "n3"), "app") == Elsewhere(runs=("n3",))


def test_a_look_at_older_specs_says_nothing() -> None:
    assert elsewhere(seen(scene(), revision=0), "app").unknown == ("n2", "n3")


def test_a_server_that_is_gone_is_not_waited_for() -> None:
    gone = scene().suspect("n3")
    gone.tables["sessions"].pop("n3")
    assert elsewhere(seen(gone, "n3"), "app") == Elsewhere()


def test_what_came_up_once_is_not_held_up_by_reports() -> None:
    ran = Scene().resource("app").own("n1", proven={"app": "digest"})
    assert elsewhere(seen(ran, "n2"), "app") == Elsewhere(is_new=False, strays=("n2",))
    older = Scene().resource("app").own("n1", proven=None)
    assert elsewhere(seen(older, "n2"), "app") == Elsewhere(is_new=False, strays=("n2",))
