"""Which members the store has, learnt by a server whose agent may not list them."""

from collections.abc import Sequence
from pathlib import Path

import pytest

from clusterctl.bootstrap import joining
from clusterctl.bootstrap.first_server import write_access
from clusterctl.host.layout import Layout, write_file
from reconciler.adapters.etcd.admin import EtcdMember
from reconciler.config import load_config
from reconciler.ports.store import Denied
from tests.support.lab.bootstrap_enrolment_setup import FACTS

URLS = tuple(f"https://10.0.0.{number}:2379" for number in (1, 2, 3))


class Members:
    """Told to the administrator only, as by etcd 3.5.28."""

    def __init__(self, user: str) -> None:
        self._user = user

    async def members(self) -> tuple[EtcdMember, ...]:
        if self._user != "admin":
            raise Denied("etcdserver: permission denied")
        return tuple(
            EtcdMember(number, f"n{number}", (f"https://10.0.0.{number}:2380",), (url,), False)
            for number, url in enumerate(URLS, 1)
        )

    async def close(self) -> None:
        """Nothing is open."""


@pytest.fixture
def second(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Layout:
    """n2, which joined when there was no n3."""

    def open_members(_layout: Layout, _endpoints: Sequence[str], name: str) -> Members:
        return Members(name)

    monkeypatch.setattr(joining, "open_admin", open_members)
    layout = Layout(tmp_path)
    layout.prepare()
    write_file(layout.cluster_facts, FACTS.to_text())
    write_access(layout, "demo", "n2", (URLS[1], URLS[0]))
    for path in (layout.certificate("admin"), layout.key("admin")):
        write_file(path, "pem")
    return layout


async def test_a_server_learns_of_members_that_joined_later(second: Layout) -> None:
    wanted = (URLS[1], URLS[0], URLS[2])
    assert await joining.refresh(second) == (wanted, True)
    assert load_config(second.agent_config).endpoints == wanted
    assert await joining.refresh(second) == (wanted, False)


async def test_a_joiner_sees_that_it_has_its_vote(second: Layout) -> None:
    assert await joining.wait_for_vote(second, URLS[:1], "https://10.0.0.2:2380", 5.0)


async def test_without_an_administrators_key_its_certificate_is_of_no_use(second: Layout) -> None:
    second.key("admin").unlink()
    with pytest.raises(Denied):
        await joining.refresh(second)
