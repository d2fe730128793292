"""The tool calls of agents with roles, and the patterns with which Debian's agents read them."""

import re
from dataclasses import replace
from xml.etree import ElementTree as ET

import pytest

from reconciler.crm_tools.commands import (
    NO_SUCH,
    UNIMPLEMENTED,
    Answer,
    Call,
    Change,
    ClusterView,
    answer,
)

VIEW = ClusterView(
    me="n1",
    servers=("n1", "n2", "n3"),
    online=("n1", "n2"),
    has_quorum=True,
    attributes={"n2": {"lsn_location-pg": "1#42"}},
    owners={"ip": "n2"},
    instances={"pg": {"n1": "replica", "n2": "primary"}, "cache": {"n1": "replica"}},
)
PRIMARY_PATTERNS = {
    "pgsql": '<resource id="{}" .* role="(Promoted|Master)"',
    "redis": 'resource.*id="{}".* role="(Promoted|Master)".* active="true".* orphaned="false"'
    '.* failed="false"',
    "galera": 'resource.*id="{}".*role="(Promoted|Master)".*active="true".*orphaned="false"'
    '.*failed="false"',
}


def said(line: str, view: ClusterView = VIEW) -> Answer:
    tool, *arguments = line.split()
    return answer(Call(tool, arguments, "pg", {"notify": "true", "clone_max": "3"}), view)


def greps(pattern: str, view: ClusterView = VIEW) -> bool:
    return re.search(pattern, said("crm_mon -1 --output-as=xml", view).output, re.I) is not None


@pytest.mark.parametrize("agent", PRIMARY_PATTERNS)
def test_an_agent_finds_only_a_healthy_primary_of_its_own_resource(agent: str) -> None:
    pattern = PRIMARY_PATTERNS[agent]
    failed = replace(VIEW, instances={"pg": {"n2": "failed-primary"}})
    assert greps(pattern.format("pg"))
    assert not greps(pattern.format("cache"))
    assert not greps(pattern.format("pg"), failed)


def test_pgsql_finds_which_servers_exist_and_which_are_online() -> None:
    online = [greps(f'<node name="{name}" .* online="true"') for name in ("n2", "n3", "n4")]
    known = [greps(f'<node name="{name}" .* online') for name in ("n2", "n3", "n4")]
    assert (online, known) == ([True, False, False], [True, True, False])


@pytest.mark.parametrize("options", ["-1X", "-1 --as-xml", "-1 --output-as=xml"])
def test_galera_counts_the_members_in_well_formed_xml(options: str) -> None:
    root = ET.fromstring(said(f"crm_mon {options}").output)  # noqa: S314 - our own output
    assert len(root.findall(".//nodes/node[@type='member']")) == 3


def test_paf_exchanges_private_attributes() -> None:
    tool = "attrd_updater --private --lifetime reboot --name lsn_location-pg"
    assert said(f"{tool} --update 1#7").change == Change("n1", "lsn_location-pg", "1#7", kept=False)
    assert said(f"{tool} --delete").change == Change("n1", "lsn_location-pg", None, kept=False)
    found = said(f"{tool} --query --node n2")
    assert found.output == 'name="lsn_location-pg" host="n2" value="1#42"\n'


def test_an_agent_reads_its_own_meta_attributes() -> None:
    tool = "crm_resource --resource pg --meta --get-parameter"
    assert (said(f"{tool} notify").output, said(f"{tool} clone-max").output) == ("true\n", "3\n")
    assert said(f"{tool} priority").code == NO_SUCH


def test_an_agent_can_ban_its_own_instance() -> None:
    assert said("crm_resource -B -r pg -N n1 -Q") == Answer(fails=True)


def test_an_agent_locates_the_instances() -> None:
    assert said("crm_resource -W -r pg").output.splitlines() == [
        "resource pg is running on: n1",
        "resource pg is running on: n2 Promoted",
    ]


def test_the_cib_can_be_read() -> None:
    assert ET.fromstring(said("cibadmin -Q").output).tag == "cib"  # noqa: S314 - our own


@pytest.mark.parametrize(
    "line",
    [
        "crm_mon -1",
        "crm_mon --output-as=html",
        "cibadmin --replace",
        "cibadmin -Q --xpath //nodes",
        "crm_resource -B -r pg -N n2",
        "crm_resource -B -r cache",
        "crm_resource -r cache --meta -g notify",
        "crm_resource -r pg --meta -p target-role -v Stopped",
    ],
)
def test_everything_else_is_refused_and_changes_nothing(line: str) -> None:
    found = said(line)
    assert (found.code, found.change, found.fails) == (UNIMPLEMENTED, None, False)
    assert found.errors.startswith(line.split(maxsplit=1)[0])
