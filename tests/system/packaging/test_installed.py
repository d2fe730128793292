"""The package on three servers that boot their own systemd, along docs/start/install.md and the
sections that page_walk.py lists. The test fails for a command there that was not run."""

import json
import re
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import keys_in
from tests.system.packaging.installed_servers import (
    NAMES,
    InstalledServers,
    eventually,
    missing,
)
from tests.system.packaging.installed_setup import servers as servers
from tests.system.packaging.page_walk import (
    Walk,
    answer,
    boot_id,
    cgroup,
    drill_pair,
    first_group,
    healthy,
    install,
    main_pid,
    make_cluster,
    pid_of,
)

pytestmark = [
    pytest.mark.integration,
    pytest.mark.long,
    pytest.mark.skipif(bool(missing()), reason=missing() or "systemd servers can be made"),
    pytest.mark.timeout(1800),
]


def test_the_page_is_walked(servers: InstalledServers, package: Path) -> None:
    walk = Walk(servers)
    walk.open.remove(("build", "make deb"))
    try:
        install(walk, package)
        make_cluster(walk)
        first_group(walk)
        agent_restart_and_upgrade(walk)
        crash(walk)
        reboot(walk)
        grow_older(walk)
        one_leaves(walk)
        uninstall(walk)
    except BaseException:  # also an interrupted run: what went wrong is told, and goes on
        servers.tell_journals()
        raise
    assert walk.open == []


def agent_restart_and_upgrade(walk: Walk) -> None:
    """However the agent ends and comes back, service and pulse stay the processes they were."""
    servers = walk.servers
    service = pid_of(servers, "n1", "ThreadingHTTPServer")
    pulse = pid_of(servers, "n1", "reconciler.pulse")
    assert len(service.split()) == len(pulse.split()) == 1
    (upgrade,) = [line for _, line in walk.lines if "--reinstall" in line]
    kill = "systemctl kill --kill-whom=main --signal=KILL clusterctl-agent"
    for act in (
        lambda: walk("each", "systemctl restart clusterctl-agent"),
        lambda: walk("each", upgrade),
        lambda: walk.on("n1", kill),
    ):
        agent = main_pid(servers, "n1", "clusterctl-agent")
        act()
        eventually(
            lambda agent=agent: main_pid(servers, "n1", "clusterctl-agent") not in ("0", agent),
            "another agent runs",
        )
        walk.on("n1", "clusterctl wait group/web --for online --timeout 60s")
        eventually(lambda: healthy(walk) == "ok", "all is well")
        assert pid_of(servers, "n1", "ThreadingHTTPServer") == service
        assert pid_of(servers, "n1", "reconciler.pulse") == pulse
        assert "/clusterctl-agent.service/clusterctl." in cgroup(servers, "n1", service)
        assert answer(servers) == "n1"


def crash(walk: Walk) -> None:
    servers = walk.servers
    servers.crash("n1")
    eventually(lambda: answer(servers) in ("n2", "n3"), "another server answers the client")
    eventually(lambda: "fence_confirmed" in events(servers, "n2"), "the fence is told")
    eventually(lambda: bool(servers.init("n1")), "n1 was switched on again")
    eventually(lambda: healthy(walk, "n2") == "ok", "n1 is a member again", 120)


def events(servers: InstalledServers, name: str) -> set[str]:
    """Names of all events, as that server reads them."""
    told = json.loads(servers.run(name, "clusterctl", "events", "-o", "json").stdout)
    return {event["name"] for event in told}


def reboot(walk: Walk) -> None:
    servers = walk.servers
    if answer(servers) != "n1":
        walk.on("n2", "clusterctl move group/web --to n1")
    eventually(lambda: answer(servers) == "n1", "n1 answers the client")
    walk("n1", "clusterctl drain n1")
    before = servers.run("n1", "cat", "/run/clusterctl/boot-id").stdout
    walk("n1", "systemctl reboot")
    eventually(lambda: boot_id(servers, "n1") not in ("", before), "n1 has booted again", 120)
    walk("n2", "clusterctl undrain n1")
    eventually(lambda: healthy(walk, "n2") == "ok", "n1 is a member again", 120)
    owner = answer(servers)
    assert owner != "n1"
    # and without a drain by hand: the unit does it, so nobody is fenced
    fences = told(servers, "n1", "fence_requested")
    before = boot_id(servers, owner)
    servers.run(owner, "systemctl", "reboot")
    eventually(lambda: answer(servers) in set(NAMES) - {owner}, "the group has moved", 120)
    eventually(lambda: boot_id(servers, owner) not in ("", before), f"{owner} is back", 120)
    eventually(lambda: healthy(walk, "n1") == "ok", f"{owner} is a member again", 120)
    assert told(servers, "n1", "fence_requested") == fences


def told(servers: InstalledServers, name: str, event: str) -> int:
    """How often this event was told in the cluster, as that server reads it."""
    found = json.loads(servers.run(name, "clusterctl", "events", "-o", "json").stdout)
    return sum(each["name"] == event for each in found)


def grow_older(walk: Walk) -> None:
    """Certificates, the key of the heartbeats, a backup: nothing stops for any of them."""
    servers, owner = walk.servers, answer(walk.servers)
    service = pid_of(servers, owner, "ThreadingHTTPServer")
    walk("each", "clusterctl cert renew")
    walk("n1", "clusterctl cert status")
    before = servers.run("n1", "cat", "/etc/clusterctl/cluster.key").stdout
    walk("n1", "clusterctl cluster rotate-key")
    fetch_keys(walk)
    eventually(lambda: rotate(servers), "the second step")
    fetch_keys(walk)
    keys = {servers.run(name, "cat", "/etc/clusterctl/cluster.key").stdout for name in NAMES}
    assert len(keys) == 1
    assert keys != {before}
    for command in (line for _, line in walk.lines if "clusterctl backup" in line):
        walk("n1", command)
    assert pid_of(servers, owner, "ThreadingHTTPServer") == service
    eventually(lambda: healthy(walk) == "ok", "all is well")


def rotate(servers: InstalledServers) -> bool:
    return servers.run("n1", "clusterctl", "cluster", "rotate-key", check=False).returncode == 0


def fetch_keys(walk: Walk) -> None:
    def keys_of(name: str) -> object:
        return keys_in(walk.servers.run(name, "cat", "/etc/clusterctl/cluster.key").stdout)

    wanted = keys_of("n1")
    for name in ("n2", "n3"):
        eventually(lambda name=name: keys_of(name) == wanted, f"{name} has the keys of n1")


def one_leaves(walk: Walk) -> None:
    """n3, and the service of the others goes on."""
    servers = walk.servers
    walk("n1", "clusterctl drain n3")
    web = "/usr/share/doc/clusterctl/examples/01-web/web.yaml"
    walk.on("n1", f"sed 's/n1, n2, n3/n1, n2/' {web} >web.yaml; clusterctl apply web.yaml")
    walk("n3", "systemctl disable --now clusterctl-drain clusterctl-agent")

    def agent_is_gone() -> bool:
        shown = servers.run("n1", "clusterctl", "agent", "status", "n3", "-o", "json").stdout
        return not json.loads(shown)[0]["agent"]

    eventually(agent_is_gone, "the session of n3 has ended")
    walk("n1", "clusterctl cluster leave n3 --yes-i-mean n3")
    walk("n3", "systemctl disable --now clusterctl-etcd clusterctl-enrolment")
    eventually(lambda: rotate(servers), "another key for the others")
    assert servers.run("n1", "clusterctl", "get", "server/n3", check=False).returncode != 0
    eventually(lambda: "passed a drill" in healthy(walk), "the two are a pair, which needs drills")
    drill_pair(walk)
    eventually(lambda: healthy(walk) == "ok", "all is well without n3", 120)
    assert answer(servers) in ("n1", "n2")


def uninstall(walk: Walk) -> None:
    servers = walk.servers
    owner = answer(servers)
    refused = servers.run(owner, "apt-get", "remove", "-y", "clusterctl", check=False)
    assert refused.returncode != 0
    assert "clusterctl stop group/web" in refused.stderr + refused.stdout
    for command in (line for _, line in walk.lines if re.match("clusterctl (stop|delete)", line)):
        walk("n1", command)
    walk("each", "systemctl stop clusterctl-agent")
    # A purge would also end the pulse by removing its socket.
    assert pid_of(servers, "n1", "reconciler.pulse")
    walk.on("n1", "apt-get remove -y clusterctl")
    eventually(lambda: not pid_of(servers, "n1", "reconciler.pulse"), "the removal ends the pulse")
    walk("each", "apt-get purge -y clusterctl")
    walk("each", "systemctl unmask etcd.service")
    for name in NAMES:
        left = servers.run(name, "sh", "-c", "ls -d /opt/clusterctl /etc/clusterctl", check=False)
        assert left.stdout == ""
        assert pid_of(servers, name, "reconciler|etcd --") == ""
    # Only n1 could ask the store for released groups: n2 had lost the quorum, and n3 had left.
    refusals = "dpkg-divert --list clusterctl-no-downgrade"
    assert walk.on("n1", refusals) == ""
    for name in ("n2", "n3"):
        assert "clusterctl-refuses-this-downgrade" in walk.on(name, refusals)
