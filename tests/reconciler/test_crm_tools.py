"""The tools that resource agents call, in the words of Debian's agents."""

import pytest

from reconciler.crm_tools.commands import (
    CLUSTER,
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
    online=("n1", "n3"),
    has_quorum=True,
    attributes={
        "n1": {"rabbit": "yes", "utilization/cpu": "4", "master-db": "100"},
        "n2": {"rabbit": "no", "gtid": "a:1-7"},
        CLUSTER: {"db_REPL_INFO": "n1|x", "utilization/vm/hv_memory": "512"},
    },
    owners={"vm": "n3"},
)


def said(line: str) -> Answer:
    tool, *arguments = line.split()
    return answer(Call(tool, arguments, "db"), VIEW)


@pytest.mark.parametrize(
    ("line", "output"),
    [
        (
            "crm_attribute -N n2 -l reboot --name rabbit --query",
            "scope=status  name=rabbit value=no",
        ),
        ("crm_attribute -N n2 -l reboot --name rabbit --quiet", "no"),
        ("crm_attribute --quiet -t nodes --node n1 -z -n cpu", "4"),
        ("crm_attribute --type crm_config --name db_REPL_INFO -s redis -G -q", "n1|x"),
        ("crm_attribute -l reboot -n none -d 0 -G -q", "0"),
        ("crm_attribute -p -G -q", "100"),
        ("crm_master -l reboot -G -Q", "100"),
        ("attrd_updater -p -N n2 -n gtid -Q", 'name="gtid" host="n2" value="a:1-7"'),
        (
            "attrd_updater -n rabbit -Q -A",
            'name="rabbit" host="n1" value="yes"\nname="rabbit" host="n2" value="no"',
        ),
        ("crm_node -n", "n1"),
        ("crm_node", "n1"),
        ("crm_node -p", "n1 n3"),
        ("crm_node -q", "1"),
        ("crm_node -l", "1 n1 member\n2 n2 lost\n3 n3 member"),
        ("crm_resource -Q -r vm -z -g hv_memory", "512"),
        ("crm_resource -r vm -W", "resource vm is running on: n3"),
    ],
)
def test_what_agents_read(line: str, output: str) -> None:
    assert said(line) == Answer(output=f"{output}\n")


@pytest.mark.parametrize(
    ("line", "change"),
    [
        ("crm_attribute -N n2 -l reboot --name a -v 1", Change("n2", "a", "1", kept=False)),
        ("crm_attribute --lifetime=reboot --name=a --node=n2 -D", Change("n2", "a", None, False)),
        ("crm_attribute -n runs_ers -v 1 -l reboot", Change("n1", "runs_ers", "1", kept=False)),
        ("crm_attribute -N n1 -l forever --name a -v x", Change("n1", "a", "x", kept=True)),
        ("crm_attribute --type crm_config --name a -v x", Change(CLUSTER, "a", "x", kept=True)),
        ("crm_attribute -t status -N n2 -n a -v 1", Change("n2", "a", "1", kept=False)),
        ("crm_attribute -p -v 5", Change("n1", "master-db", "5", kept=False)),
        ("crm_master -Q -v 100 -l reboot", Change("n1", "master-db", "100", kept=False)),
        ("crm_master -D -l reboot", Change("n1", "master-db", None, kept=False)),
        ("attrd_updater -n pgsql-status -v PRI", Change("n1", "pgsql-status", "PRI", kept=False)),
        ("attrd_updater -d 5s -S status -n m -v 3", Change("n1", "m", "3", kept=False)),
        (
            "crm_resource -r db -z -p cpu -v 2",
            Change(CLUSTER, "utilization/db/cpu", "2", kept=True),
        ),
    ],
)
def test_what_agents_write(line: str, change: Change) -> None:
    assert said(line) == Answer(change=change)


def test_what_is_not_there_is_an_error_of_its_own() -> None:
    for line in ("crm_attribute -l reboot -n none -G -q", "attrd_updater -n none -Q"):
        assert (said(line).code, said(line).output) == (NO_SUCH, "")


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("crm_mon -1", "use clusterctl status"),
        ("cibadmin", "there is no CIB"),
        ("crm_node -R n2", "emulates only the options that OCF agents need"),
        ("crm_resource -r vm --ban", "can ban only its own instance"),
        ("crm_resource -r vm -g target-role", "resource settings are not supported"),
    ],
)
def test_what_a_tool_does_not_do_it_says(line: str, words: str) -> None:
    assert said(line).code == UNIMPLEMENTED
    assert words in said(line).errors
