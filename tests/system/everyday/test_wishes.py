"""A wish that can't be fulfilled harms nothing that runs, and its correction counts at once."""

import subprocess
import sys

from tests.support.faults import marks
from tests.system.everyday.documents import address, group, program, script
from tests.system.everyday.everyday_cluster import EverydayCluster

pytestmark = marks.long


def test_a_changed_command_with_a_typo_leaves_the_rest_of_the_group_alone(
    calm: EverydayCluster,
) -> None:
    calm.apply(group("crm"), program("crm-db", "crm"), program("crm-web", "crm"))
    calm.wait_group(name="crm")
    owner, began = calm.owner("crm"), calm.resource("crm-db")["since"]
    calm.apply(program("crm-web", "crm", "slepe", "infinity"))
    calm.wait_failures("crm-web", 3)
    assert calm.resource("crm-db")["since"] == began
    assert calm.owner("crm") == owner, "it is as wrong everywhere"
    calm.apply(program("crm-web", "crm"))
    calm.wait_active("crm-web")
    assert calm.resource("crm-db")["since"] == began
    assert calm.owner("crm") == owner


def test_a_second_address_that_somebody_else_uses_leaves_the_first_alone(
    calm: EverydayCluster,
) -> None:
    """Until that machine gives it up: then it comes by itself."""
    first, second = "10.77.2.130/24", "10.77.2.131/24"
    calm.apply(group("dns"), address("dns-a", "dns", first), program("dns-server", "dns"))
    calm.wait_group(name="dns")
    began = calm.resource("dns-server")["since"]
    calm.on("client", "ip", "address", "add", second, "dev", "eth1")
    calm.apply(address("dns-b", "dns", second))
    calm.wait_failures("dns-b", 2)
    calm.wait_reason("dns-b", "in use", name="dns")
    assert calm.is_active("dns-a")
    calm.on("client", "ip", "address", "del", second, "dev", "eth1")
    calm.wait_active("dns-b")
    assert calm.resource("dns-server")["since"] == began


def test_an_address_changed_to_one_in_use_comes_back_with_the_old_spec(
    calm: EverydayCluster,
) -> None:
    right, wrong = "10.77.2.132/24", "10.77.2.133/24"
    calm.apply(group("ftp"), address("ftp-ip", "ftp", right), program("ftp-server", "ftp"))
    calm.wait_group(name="ftp")
    owner = calm.owner("ftp")
    calm.on("client", "ip", "address", "add", wrong, "dev", "eth1")
    calm.apply(address("ftp-ip", "ftp", wrong))
    calm.wait_failures("ftp-ip", 1)
    calm.apply(address("ftp-ip", "ftp", right))
    calm.wait_active("ftp-ip")
    calm.on("client", "ip", "address", "del", wrong, "dev", "eth1")
    assert calm.owner("ftp") == owner


def test_a_group_that_never_ran_starts_at_once_with_its_corrected_spec(
    calm: EverydayCluster,
) -> None:
    """However long its next try was put off."""
    calm.apply(group("new"), program("new-server", "new", "slepe", "infinity"))
    calm.wait_failures("new-server", 5, servers=3)
    calm.apply(program("new-server", "new"))
    calm.wait_group(name="new", timeout_s=15.0)


def test_a_start_script_that_hangs_keeps_nobody_from_being_watched(calm: EverydayCluster) -> None:
    """What ran before is still repaired while the new one starts for minutes."""
    calm.apply(group("erp"), program("erp-db", "erp", "sleep", "8888"))
    calm.wait_group(name="erp")
    owner = calm.owner("erp")
    (before,) = calm.pids(owner, "[s]leep 8888")
    calm.apply(script("erp-warmup", "erp", start="sleep 4343", startTimeout="10m"))
    calm.eventually(lambda: calm.pids(owner, "[s]leep 4343"), "the new one starts")
    calm.on(owner, "kill", str(before))
    calm.eventually(lambda: calm.pids(owner, "[s]leep 8888") not in ([], [before]), "it is back")
    assert calm.owner("erp") == owner


def test_the_same_files_applied_by_two_at_once_restart_nothing(calm: EverydayCluster) -> None:
    documents = [group("hr"), program("hr-server", "hr")]
    calm.apply(*documents)
    calm.wait_group(name="hr")
    began = calm.resource("hr-server")["since"]
    path = calm.written(*documents, program("hr-mail", "hr"))
    argv = [sys.executable, "-m", "clusterctl.app", "apply", path]
    environment = {"CLUSTERCTL_CONTEXT": str(calm.lab.directory / "context.yaml")}
    both = [subprocess.Popen(argv, env=environment) for _ in range(2)]
    assert [each.wait(60) for each in both] == [0, 0]
    calm.wait_active("hr-mail")
    assert calm.resource("hr-server")["since"] == began
