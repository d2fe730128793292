"""A refused request ends a run of more than an hour, so the error must say why."""

import httpx2
import pytest

from tests.system.ageing.day import require_success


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
