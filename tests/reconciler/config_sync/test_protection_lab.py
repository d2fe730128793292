"""`store protect` on real agents, while a group with synchronised files runs."""

import asyncio
from pathlib import Path

import pytest

from clusterctl.client.connection import open_etcd
from clusterctl.client.settings import Choice, resolve
from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.keys import Keys
from reconciler.ports.store import Delete, Transaction
from tests.support.lab.lab_under_test import LabUnderTest, eventually, in_process, needs_lab
from tests.support.monitors.watch import document
from tests.support.notices.lab_setup import ctl

pytestmark = [*needs_lab, pytest.mark.long, pytest.mark.timeout(400)]


async def as_if_upgraded(lab: LabUnderTest) -> None:
    settings = resolve(Choice(context=str(lab.directory / "context.yaml")))
    store, key = open_etcd(settings, MonotonicClock()), Keys(settings.cluster).protection
    try:
        assert await store.get(key) is not None, "a new cluster begins protected"
        await store.commit(Transaction((), (Delete(key),)))
    finally:
        await store.close()


def test_files_are_converted_while_their_group_runs(tmp_path: Path) -> None:
    files = {"group": "shop", "type": "config-sync", "paths": [{"path": "/etc/shop"}]}
    specs = document("Group", "shop", {"servers": ["n1", "n2"]})
    (tmp_path / "shop.yaml").write_text(specs + document("Resource", "files", files))
    with LabUnderTest.running(tmp_path / "d", shown=[("status",), ("events",)]) as lab:
        asyncio.run(as_if_upgraded(lab))
        lab.output("n1", "sh", "-ec", "mkdir /etc/shop; echo one >/etc/shop/secret")
        ctl("apply", "-f", str(tmp_path / "shop.yaml"))
        ctl("wait", "group/shop", "--for", "online", "--timeout", "120s")
        eventually(lambda: "store protect" in in_process("doctor")[1], "doctor warns")

        eventually(lambda: lab.run("n2", "clusterctl", "store", "protect")[0] == 0, "it is done")
        assert "store protect" not in in_process("doctor")[1]
        lab.output("n1", "sh", "-ec", "echo two >/etc/shop/secret")
        ctl("move", "group/shop", "--to", "n2")
        assert lab.output("n2", "cat", "/etc/shop/secret") == "two\n"
        ctl("config", "restore", "files", "--to", "v1", "--timeout", "120s")
        assert lab.output("n2", "cat", "/etc/shop/secret") == "one\n"

        # Every copy of the key is lost.
        for name in ("n1", "n2", "n3"):
            lab.output(name, "sh", "-c", "echo damaged >/etc/clusterctl/cluster.key")
        lab.output("n2", "sh", "-ec", "echo three >/etc/shop/secret")
        ctl("pause", "--now")
        lab.output("n1", "clusterctl", "cluster", "rotate-key", "--lost")
        cluster = resolve(Choice(context=str(lab.directory / "context.yaml"))).cluster
        reset = ("clusterctl", "config", "reset-key", "--yes-i-mean", cluster)
        eventually(lambda: lab.run("n1", *reset)[0] == 0, "all servers have the new key")
        history = ("clusterctl", "config", "history", "files")
        eventually(lambda: lab.run("n1", *history)[0] == 0, "the owner publishes its files")
        ctl("resume", "--yes")
        ctl("move", "group/shop", "--to", "n1")
        assert lab.output("n1", "cat", "/etc/shop/secret") == "three\n"
        assert "two" in lab.output("n1", "grep", "-rh", "two", "/var/lib/clusterctl/replaced")
