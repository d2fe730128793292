"""The package's own units for a pair's spare and for a witness, on servers that boot systemd."""

from pathlib import Path

import pytest

from tests.system.packaging.installed_servers import InstalledServers, missing
from tests.system.packaging.installed_servers import eventually as wait_until
from tests.system.packaging.installed_setup import servers as servers
from tests.system.packaging.page_walk import Walk, answer, healthy, install, make_pair, pair_state

pytestmark = [
    pytest.mark.integration,
    pytest.mark.long,
    pytest.mark.skipif(bool(missing()), reason=missing() or "systemd servers can be made"),
    pytest.mark.timeout(1800),
]

WITNESS_UNITS = " ".join(f"clusterctl-witness-{unit}@demo" for unit in ("etcd", "agent", "keys"))


def eventually(condition, what: str) -> None:
    wait_until(condition, what, 180.0)


def survives(walk: Walk, owner: str, survivor: str) -> None:
    walk.servers.crash(owner)
    eventually(lambda: answer(walk.servers) == survivor, f"{survivor} answers the client")
    eventually(lambda: healthy(walk, survivor) == "ok", f"{owner} is a member again")


def test_a_pair_gains_and_loses_a_witness(servers: InstalledServers, package: Path) -> None:
    walk = Walk(servers)
    try:
        install(walk, package)
        make_pair(walk)
        survives(walk, "n1", "n2")

        token = walk.on("n1", "clusterctl cluster token --no-admin")
        walk.on("n3", "clusterctl cluster join - --witness --server w --address 10.77.1.13", token)
        eventually(lambda: (pair_state(walk), healthy(walk)) == ("", "ok"), "the witness votes")
        assert walk.on("n3", f"systemctl is-active {WITNESS_UNITS}").split() == ["active"] * 3
        assert answer(servers) == "n2"
        survives(walk, "n2", "n1")

        walk.on("n3", "systemctl disable --now clusterctl-witness-agent@demo")
        leave = ("clusterctl", "cluster", "leave", "w", "--yes-i-mean", "w")
        eventually(lambda: not servers.run("n1", *leave, check=False).returncode, "w has left")
        walk.on("n3", f"systemctl disable --now {WITNESS_UNITS}")
        eventually(lambda: pair_state(walk) == "protected", "the two are a pair again")
        assert answer(servers) == "n1"
    except BaseException:  # print the journals, also after an interrupt, and raise again
        servers.tell_journals()
        raise
