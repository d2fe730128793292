"""Commands of a page, typed as the page has them on the servers of installed_servers.py."""

import json
import re
from pathlib import Path

from tests.system.packaging.installed_servers import (
    BMC_PASSWORD,
    NAMES,
    InstalledServers,
    download,
    eventually,
)

DOCS = Path(__file__).parents[3] / "docs"
SERVICE = "http://10.77.2.100:8080/"


def section(page: str, heading: str) -> str:
    """Return the text of a page from this heading to the next one of any level."""
    (text,) = (DOCS / page).read_text(encoding="utf-8").split(f"# {heading}\n")[1:]
    return text.partition("\n##")[0]


INSTALL = (DOCS / "start/install.md").read_text(encoding="utf-8")
LIFE_CYCLE = "".join(
    (
        INSTALL,
        section("operating/upgrade.md", "Rolling upgrade"),
        section("operating/maintenance.md", "Rebooting with systemctl"),
        section("operating/certificates.md", "Renew certificates"),
        section("operating/certificates.md", "Rotate the heartbeat key"),
        section("operating/backup.md", "Save a backup"),
        section("operating/servers.md", "Remove a server"),
    )
)


def lines_to_type(text: str) -> list[tuple[str, str]]:
    """Return (where, command) of each line to type in the `console` blocks of a page."""
    blocks = re.findall(r"^```console\n(.*?)^```", text, flags=re.MULTILINE | re.DOTALL)
    lines = [line for block in blocks for line in block.splitlines()]
    return [(match[1], match[2]) for line in lines if (match := re.match(r"(\w+)[#$] (.*)", line))]


class Walk:
    """Runs commands as the page has them and keeps account of them."""

    def __init__(self, servers: InstalledServers, page: str = LIFE_CYCLE) -> None:
        self.servers = servers
        self.lines = lines_to_type(page)
        self.open = list(self.lines)

    def __call__(self, where: str, command: str, text: str = "") -> str:
        """Run a line of the page; its output."""
        assert (where, command) in self.lines, f"not on the page: {where}# {command}"
        names = NAMES if where == "each" else (where,)
        output = [self.on(name, command, text) for name in names]
        self.open = [each for each in self.open if each != (where, command)]
        return "".join(output)

    def on(self, name: str, command: str, text: str = "") -> str:
        """Run something on one server in /root; its output."""
        return self.servers.run(name, "sh", "-c", f"cd /root; {command}", text=text).stdout


def answer(servers: InstalledServers) -> str:
    """Which server answers a client, or nothing."""
    done = servers.outside("curl", "-s", "--max-time", "1", SERVICE, check=False)
    return done.stdout.strip()


def pid_of(servers: InstalledServers, name: str, words: str) -> str:
    """Pids on a server whose command line contains `words`."""
    return servers.run(name, "pgrep", "-f", words, check=False).stdout.strip()


def cgroup(servers: InstalledServers, name: str, pid: str) -> str:
    return servers.run(name, "grep", "^0::", f"/proc/{pid}/cgroup").stdout


def main_pid(servers: InstalledServers, name: str, unit: str) -> str:
    return servers.run(name, "systemctl", "show", "-P", "MainPID", unit).stdout.strip()


def has_started(servers: InstalledServers, name: str) -> bool:
    return not servers.run(name, "systemctl", "list-jobs", "--no-legend", "clusterctl-*").stdout


def install(walk: Walk, package: Path) -> None:
    servers = walk.servers
    etcd = download("etcd-server")
    for name in NAMES:
        servers.put(name, "/root/etcd-server.deb", etcd.read_bytes())
        servers.put(name, f"/root/{package.name}", package.read_bytes())
    walk("each", "systemctl mask etcd.service")
    for name in NAMES:  # servers of this test have no network to get it from
        walk.on(name, "dpkg -i etcd-server.deb")
    walk("each", f"apt-get install -y ./{package.name}")
    for name in NAMES:
        state = servers.run(name, "systemctl", "is-enabled", "clusterctl-agent", check=False)
        assert state.stdout.strip() == "disabled"  # the package enables nothing


def make_cluster(walk: Walk) -> None:
    servers = walk.servers
    (init,) = [line for where, line in walk.lines if "cluster init" in line]
    servers.run("n1", "systemctl", "unmask", "etcd.service")
    servers.run("n1", "systemctl", "start", "etcd.service")
    refused = servers.run("n1", *init.split(), check=False)
    assert refused.returncode != 0
    assert "systemctl disable --now etcd.service" in refused.stderr
    servers.run("n1", "systemctl", "disable", "--now", "etcd.service")
    servers.run("n1", "systemctl", "mask", "etcd.service")
    walk("n1", init)
    for name in ("n2", "n3"):
        token = walk("n1", "clusterctl cluster token")
        number = name[1:]
        addresses = f"--address 10.77.1.1{number} --address 10.77.2.1{number}"
        walk(name, f"clusterctl cluster join - --server {name} {addresses}", token)
    for name in NAMES:  # `init` and `join` start the units without waiting for them
        eventually(
            lambda name=name: has_started(servers, name), f"the units of {name} have started"
        )
    active = walk("each", "systemctl is-active clusterctl-etcd clusterctl-agent")
    assert active.split() == ["active"] * 6
    for name in NAMES:
        assert walk.on(name, "systemctl is-active clusterctl-enrolment") == "active\n"
    for words, priority in (("bin/etcd --", 5), ("bin/reconciler", 10), ("reconciler.pulse", 50)):
        (pid,) = pid_of(servers, "n1", words).split()
        policy = servers.run("n1", "chrt", "-p", pid).stdout
        assert "SCHED_RR" in policy
        assert f"priority: {priority}\n" in policy


def drill_pair(walk: Walk) -> None:
    for name, peer in (("n2", "n1"), ("n1", "n2")):
        walk.on(peer, "clusterctl wait cluster/demo --for armed --timeout 150s")
        walk.on(peer, f"clusterctl drain {name}")
        walk.on(peer, f"clusterctl fence drill {name} --yes-i-mean {name}")
        walk.on(peer, f"clusterctl undrain {name}")


def pair_state(walk: Walk) -> str:
    done = walk.servers.run("n1", "clusterctl", "status", "-o", "json", check=False)
    return (json.loads(done.stdout or "{}").get("pair") or {}).get("state", "")


def make_pair(walk: Walk) -> None:
    (init,) = [line for _, line in walk.lines if "cluster init" in line]
    walk("n1", init)
    join = "clusterctl cluster join - --server n2 --address 10.77.1.12 --address 10.77.2.12"
    walk("n2", join, walk("n1", "clusterctl cluster token"))
    for name in ("n1", "n2"):
        walk.servers.put(name, "/etc/clusterctl/secrets/bmc", f"{BMC_PASSWORD}\n")
    (specs,) = re.findall(r"^```yaml\n(.*?)^```", INSTALL, flags=re.MULTILINE | re.DOTALL)
    walk.servers.put("n1", "/root/cluster.yaml", specs.rpartition("---\n")[0])
    walk("n1", "clusterctl apply cluster.yaml")
    drill_pair(walk)
    eventually(lambda: pair_state(walk) == "protected", "the pair is protected", 180.0)
    web = "/usr/share/doc/clusterctl/examples/01-web/web.yaml"
    walk.on("n1", f"sed 's/n1, n2, n3/n1, n2/' {web} >web.yaml; clusterctl apply web.yaml")
    eventually(lambda: answer(walk.servers) == "n1", "n1 answers the client", 180.0)


def first_group(walk: Walk) -> None:
    servers = walk.servers
    for name in NAMES:
        servers.put(name, "/etc/clusterctl/secrets/bmc", f"{BMC_PASSWORD}\n", 0o644)
    walk("each", "chmod 600 /etc/clusterctl/secrets/bmc")
    (specs,) = re.findall(r"^```yaml\n(.*?)^```", INSTALL, flags=re.MULTILINE | re.DOTALL)
    servers.put("n1", "/root/cluster.yaml", specs)
    walk("n1", "clusterctl apply cluster.yaml")
    walk("n1", "clusterctl fence test")
    walk("n1", "clusterctl apply /usr/share/doc/clusterctl/examples/01-web/web.yaml")
    walk("n1", "clusterctl wait group/web --for online --timeout 60s")
    assert "web" in walk("n1", "clusterctl status")
    eventually(lambda: answer(servers) == "n1", "n1 answers the client")


def healthy(walk: Walk, name: str = "n1") -> str:
    """ "ok" when `clusterctl status --check` on that server finds nothing to say."""
    done = walk.servers.run(name, "clusterctl", "status", "--check", check=False)
    return "ok" if done.returncode == 0 else done.stdout


def boot_id(servers: InstalledServers, name: str) -> str:
    if not servers.init(name):
        return ""
    return servers.run(name, "cat", "/run/clusterctl/boot-id", check=False).stdout
