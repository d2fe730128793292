"""The agent notices what it lacks for groups that may come, and asks again only where it must."""

from reconciler.decide.records.readiness import Inquiry, LackCode
from reconciler.decide.snapshot import Stored
from reconciler.loops.readiness import POLL_INTERVAL_S, RECHECK_ALL_S
from reconciler.ports.driver import ResourceError
from reconciler.ports.host import HostError
from tests.reconciler.loops.readiness_setup import Server, settle


async def test_a_removed_program_is_reported_at_the_next_look() -> None:
    server = Server()
    server.apply()
    async with server.running():
        assert server.said.checked == {"app": "web"}
        assert (server.said.lacks, server.asked) == ({}, ["app"])
        server.files.remove("/bin/app")
        await server.later(POLL_INTERVAL_S)
        assert [str(lack) for lack in server.said.lacks["app"]] == ["program /bin/app"]
        server.files.add("/bin/app")
        await server.later(POLL_INTERVAL_S)
        assert server.said.lacks == {}
    assert server.events == ["resource_not_ready", "resource_ready"]
    assert POLL_INTERVAL_S <= 30


async def test_as_long_as_nothing_changes_little_is_done_and_nothing_written() -> None:
    server = Server()
    server.apply()
    async with server.running():
        before = server.published
        for _ in range(5):
            await server.later(POLL_INTERVAL_S)
        assert (server.asked, server.published) == (["app"], before)
        await server.later(1.5 * RECHECK_ALL_S)
        assert (server.asked, server.published) == (["app", "app"], before)


async def test_new_specs_are_checked_at_once() -> None:
    server = Server()
    async with server.running():
        assert (server.said.revision, server.said.checked) == (0, {})
        server.apply()
        await settle()
        assert server.said.checked == {"app": "web"}


async def test_if_nobody_can_look_the_last_result_stays() -> None:
    server = Server()
    server.apply()
    async with server.running():
        server.files.remove("/bin/app")
        server.error = HostError("the process hung")
        for _ in range(2):
            await server.later(POLL_INTERVAL_S)
        assert server.said.lacks == {}
        assert server.events == ["readiness_unknown"]
        server.error = None
        await server.later(POLL_INTERVAL_S)
        assert list(server.said.lacks) == ["app"]


async def test_a_type_that_cannot_start_for_another_reason_says_so() -> None:
    server = Server()
    server.error = ResourceError("there is no device for n2", retry=False)
    server.apply()
    async with server.running():
        (lack,) = server.said.lacks["app"]
        assert (lack.code, lack.detail) == (LackCode.OTHER, "there is no device for n2")


async def test_it_answers_for_resources_that_are_not_applied_until_nobody_asks() -> None:
    server = Server()
    app = server.scene.resource("new").resources["new"].model_dump(mode="json", by_alias=True)
    inquiry = Inquiry(resources={"new": app, "odd": {"metadata": {}, "spec": {}}})
    async with server.running():
        server.state.cache.maps["inquiries"]["01"] = Stored(inquiry, 1, 0.0)
        server.state._on_record("inquiries", "01", None)
        await settle()
        (lack,) = server.said.answers["01"]["new"]
        assert str(lack) == "program /bin/new"
        assert "odd" not in server.said.answers["01"]
        del server.state.cache.maps["inquiries"]["01"]
        server.state._on_record("inquiries", "01", None)
        await settle()
        assert server.said.answers == {}
