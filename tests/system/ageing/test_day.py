"""A refused request ends a run of more than an hour, so the error must say why."""

from functools import partial
from unittest.mock import MagicMock, patch

import httpx2
import pytest

from tests.system.ageing.day import Days, require_success


def streamed(status: int, body: bytes) -> httpx2.Response:
    request = httpx2.Request("GET", "https://127.0.0.1/api/v1/watch")
    return httpx2.Response(status, content=iter([body]), request=request)


@pytest.mark.parametrize("status", [303, 401, 503])
def test_a_failure_shows_the_reason(status: int) -> None:
    with pytest.raises(AssertionError, match=f"/api/v1/watch: {status}: no leader"):
        require_success(streamed(status, b"no leader"))


def test_a_successful_watch_is_not_read_to_its_end() -> None:
    response = streamed(200, b"event")
    require_success(response)
    assert not response.is_stream_consumed


def test_a_refused_apply_ends_the_visit(monkeypatch: pytest.MonkeyPatch) -> None:
    def respond(request: httpx2.Request) -> httpx2.Response:
        if request.url.path == "/api/v1/apply":
            return httpx2.Response(503, text="no leader")
        return httpx2.Response(200, json={"csrf": "token"})

    client = partial(httpx2.Client, transport=httpx2.MockTransport(respond))
    monkeypatch.setattr(httpx2, "Client", client)
    monkeypatch.setattr("tests.system.ageing.day.ssl", MagicMock())
    days = Days(MagicMock(urls={"n1": "https://127.0.0.1"}))
    with pytest.raises(AssertionError, match="/api/v1/apply: 503: no leader"):
        days._visit("n1", edit="1")


def test_only_the_names_that_leave_a_record_are_reused() -> None:
    cluster = MagicMock()
    mocks = {name: MagicMock() for name in ("ssl", "ctl", "eventually", "replace_file")}
    with (
        patch.multiple("tests.system.ageing.day", **mocks),
        patch.multiple(Days, _revision=lambda _: 0, _visits=MagicMock()),
    ):
        Days(cluster, last_naming_day=7).live(14)
    applied = {one["metadata"]["name"] for call in cluster.apply.mock_calls for one in call.args}
    assert applied == {
        *("passing-00001", "guest-00007"),
        *("program-00014", "program-00014-health", "guest-00014-health"),
    }
