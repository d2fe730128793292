"""Writes docs/reference/resource-agents.md: which installed OCF agents work without another cluster
manager.

As root: `.venv/bin/python packaging/tools/agent_table.py > docs/reference/resource-agents.md`. It
runs `meta-data` and `validate-all` of each agent as the product does, without parameters, in
namespaces of its own: without a network, and with files that cannot be changed. Agents that speak
to a cloud are not run: some ask its metadata service before anything else.
"""

import asyncio
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2]))

from reconciler import json_lines
from reconciler.adapters.linux.host import LinuxHost
from reconciler.crm_tools.commands import Call, ClusterView, answer
from reconciler.ports.host import HostError
from reconciler.ports.resource_agents import ROOT, AgentCall
from reconciler.resources._ocf_answers import reason_in

APART = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
MARK = "AGENT_TABLE_APART"
AGENTS = Path(ROOT) / "resource.d"

CLOUDS = re.compile(r"169\.254|100\.100\.100\.200|amazonaws|gcloud|googleapis|openstack-common")
CLOUD_NAMES = re.compile(r"^(azure|aws|aliyun|gcp|oci|openstack)")
ROLES = ("with `runs`", "set `runs: primary-replica`")
MEASURES = ("with `runs`", "set `runs: everywhere`, and use its attribute in a `placement` rule")
LOCKS = ("no", "needs a lock manager for a cluster file system or shared volumes")
REMARKS = {
    **dict.fromkeys(("CTDB", "clvm", "lvmlockd"), LOCKS),
    **dict.fromkeys(("Stateful", "conntrackd", "mariadb", "mpathpersist", "pgsqlms"), ROLES),
    **dict.fromkeys(("rabbitmq-server-ha", "redis", "sg_persist"), ROLES),
    **dict.fromkeys(("SysInfo", "ethmonitor", "lxd-info", "machine-info"), MEASURES),
    "ovsmonitor": MEASURES,
    "storage-mon": ("no", "calls Pacemaker's own `attrd_updater`; use a `disk` monitor"),
    "galera": ("with `runs`", "set `runs: all-primary`"),
    "rabbitmq-cluster": ("no", "searches Pacemaker's configuration with XPath"),
    "pingd": ("no", "needs Pacemaker's program `pingd`; use a `ping` monitor"),
    "NodeUtilization": ("no", "sets capacities, which placement does not use"),
    "ClusterMon": ("no", "shows Pacemaker's status; use `clusterctl status --watch`"),
}
"""For each agent whose validation would say too little: whether it works, and the remark."""
NOTES = {
    **dict.fromkeys(("mysql", "pgsql"), "for replication, set `runs: primary-replica`"),
    "tomcat": "set `catalina_pid`: without it, the monitor of this version finds nothing",
    "iSCSITarget": "`implementation: tgt` needs `tgtd`, such as an `application` in `dependsOn`",
    "apache": "its monitor needs `wget` or `curl`, and `/server-status`",
    "nginx": "`monitorDepth: 10` needs `status10url`",
    "named": "its monitor asks for `monitor_request`, `localhost` by default",
}
HEAD = """# Resource agents

The agents of Debian's package resource-agents {version}, run without another cluster manager.
Written by `packaging/tools/agent_table.py`, which asked each for its metadata and let it validate
no parameters at all.

*yes*: it describes itself and answers as the standard says. The remark is its exit code and reason:
5 names what is missing on that machine, 2 and 6 ask for parameters, 3 means that it validates
nothing. Its start, stop and monitor were not run for this table. *with `runs`*: it is written for
[instances on every server](../guides/roles.md), a page that also says which agents were tested.
*no*: it cannot do its work as a resource of a group. *unknown*: it did not answer. *not run*: it
speaks to a cloud, so it was only read.

| Agent | What it is for | Works | Remark |
|---|---|---|---|
"""


def _version() -> str:
    query = ("dpkg-query", "-W", "-f", "${Version}", "resource-agents")
    done = subprocess.run(query, capture_output=True, text=True, check=False)
    return done.stdout or "(not a package)"


async def main(version: str) -> None:
    """Print the page, with all agents or those that the arguments name."""
    sys.stdout.write(HEAD.format(version=version))
    with tempfile.TemporaryDirectory() as directory:
        async with LinuxHost(Path(directory)) as host:
            server = await asyncio.start_unix_server(_tool, host.agents.tools_socket)
            async with server:
                for path in sorted(AGENTS.glob("*/*"), key=lambda each: each.name.lower()):
                    is_asked = len(sys.argv) == 1 or path.name in sys.argv[1:]
                    if is_asked and path.is_file() and os.access(path, os.X_OK):
                        cells = await _row(host, path)
                        plain = (" ".join(cell.split()).replace("|", "\\|") for cell in cells)
                        sys.stdout.write(f"| {' | '.join(plain)} |\n")


async def _row(host: LinuxHost, path: Path) -> tuple[str, str, str, str]:
    agent = f"{path.parent.name}:{path.name}"
    text = path.read_text(errors="replace")  # noqa: ASYNC240 - nothing else runs
    if CLOUDS.search(text) or CLOUD_NAMES.match(path.name):
        summaries = re.findall(r"<shortdesc[^>]*>([^<]+)</shortdesc>\s*<parameters>", text)
        return f"`{agent}`", summaries[0] if summaries else "", "not run", "speaks to a cloud"
    try:
        summary = (await host.agents.metadata(agent)).summary
    except HostError as error:
        return f"`{agent}`", "", "unknown", str(error)
    if path.name in REMARKS:
        return f"`{agent}`", summary, *REMARKS[path.name]
    said = await host.agents.run(AgentCall(agent, "validate-all", "table", 20.0))
    if said.exit_code is None:
        return f"`{agent}`", summary, "unknown", said.reason
    remark = f"{said.exit_code}: {reason_in(said.output)}" if said.exit_code else ""
    remark = NOTES.get(path.name, remark)
    return f"`{agent}`", summary, "yes", remark


async def _tool(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Answer the tools that agents call, for a cluster of one server without attributes."""
    said = await json_lines.receive(reader)
    view = ClusterView("n1", ("n1",), ("n1",), has_quorum=True)
    found = answer(Call(said["tool"], said["arguments"], said["resource"]), view)
    told = {"code": found.code, "output": found.output, "errors": found.errors}
    writer.write(json_lines.encode(told))
    writer.close()


if __name__ == "__main__":
    if MARK not in os.environ:
        script = "mount -t tmpfs t /run; mount -t tmpfs t /tmp; mount -o remount,ro,bind /; "
        shell = ("sh", "-c", script + 'exec "$@"', "sh", sys.executable, *sys.argv)
        os.execvpe(APART[0], (*APART, *shell), {**os.environ, MARK: "1"})  # noqa: S606 - no shell
    asyncio.run(main(_version()))
