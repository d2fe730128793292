"""A domain on real libvirt daemons. The tests share one lab, and go on where the last one ended."""

from collections.abc import Iterator

import pytest

from tests.support.guests.libvirt_lab import set_up, why_no_libvirt
from tests.support.guests.marks import guest_test
from tests.support.guests.tiny import boots, put_into_lab
from tests.support.lab.groups import apply, document, events, ocf, until, until_on, until_well
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, in_process

pytestmark = [*guest_test, pytest.mark.skipif(bool(why_no_libvirt()), reason=why_no_libvirt())]

GROUP = document("Group", "mail", servers=["n1", "n2"], restarts={"max": 10})
WATCHED = {"type": "virtual-machine", "target": "resource/mail", "resource": "mail"}


def machine(**migration: object) -> str:
    return document("Resource", "mail", group="mail", type="vm", domain="mail", migration=migration)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("libvirt") / "d"
    with LabUnderTest.running(directory, "--systemd", shown=(("status",), ("events",))) as made:
        put_into_lab(directory, agent=True)
        set_up(directory, "n1", "n2")
        yield made


def state(lab: LabUnderTest, server: str) -> str:
    return lab.output(server, "virsh", "domstate", "mail").strip()


def qemu(lab: LabUnderTest, server: str) -> str:
    return lab.run(server, "cat", "/run/libvirt/qemu/mail.pid")[1].strip()


def until_said(text: str, *command: str) -> None:
    until(lambda: text in " ".join(in_process(*command or ("status",))[1].split()), text)


def move(to: str) -> None:
    clusterctl("move", "mail", "--to", to, "--timeout", "150s")
    until_on(mail=to)


def test_a_running_domain_is_taken_over_and_a_standby_says_what_is_wrong(lab: LabUnderTest) -> None:
    lab.output("n1", "virsh", "start", "mail")
    lab.output("n2", "virsh", "autostart", "mail")
    before = qemu(lab, "n1")
    apply(lab, GROUP, machine())
    until_on(mail="n1")
    assert qemu(lab, "n1") == before
    until_said("virsh autostart --disable mail")
    lab.output("n2", "virsh", "autostart", "--disable", "mail")
    until(lambda: events("resource_ready"), "n2 is ready")


def test_its_monitor_asks_the_guest_agent(lab: LabUnderTest) -> None:
    until(lambda: not lab.run("n1", "virsh", "domtime", "mail")[0], "the guest agent runs")
    apply(lab, document("Monitor", "guest", **WATCHED, sign="guest-agent", interval="5s"))
    until_said("the guest agent answers", "get", "monitor/guest", "-o", "json")
    apply(lab, document("Monitor", "guest", **WATCHED, interval="2s"))


def test_it_moves_while_it_runs_directly_and_through_a_tunnel(lab: LabUnderTest) -> None:
    move("n2")
    assert events("resource_not_migrated") == []
    assert (state(lab, "n1"), state(lab, "n2")) == ("shut off", "running")
    apply(lab, machine(tunnel=True))
    move("n1")
    assert events("resource_not_migrated") == []
    assert [each["server"] for each in events("resource_migrated")] == ["n2", "n1"]
    until(lambda: not lab.run("n1", "virsh", "domtime", "mail")[0], "the guest agent is back")
    consoles = [lab.output(server, "cat", "/var/log/mail.console") for server in ("n1", "n2")]
    assert boots(lab.directory) == 1, "".join(consoles)


def test_it_outlives_a_daemon_that_hangs_and_its_agent(lab: LabUnderTest) -> None:
    before = qemu(lab, "n1")
    signal = ("systemctl", "kill", "--kill-who=main", "libvirtd", "--signal")
    lab.output("n1", *signal, "STOP")
    until_said("QEMU is still running; libvirt does not answer")
    lab.output("n1", *signal, "KILL")
    until_on(mail="n1")
    started = len(events("group_online"))
    lab.lab("kill", "n1/agent")
    until(lambda: len(events("group_online")) > started, "the next agent has the group")
    assert qemu(lab, "n1") == before


def test_a_second_guest_on_the_standby_is_ended(lab: LabUnderTest) -> None:
    lab.run("n2", "virsh", "start", "mail")
    until(lambda: events("stray_machine_ended"), "it is reported")
    until(lambda: state(lab, "n2") == "shut off", "it has ended")
    assert state(lab, "n1") == "running"


def test_a_migration_by_hand_boots_no_second_guest(lab: LabUnderTest) -> None:
    by_hand = ("virsh", "migrate", "--live", "--p2p", "--tunnelled", "mail")
    lab.output("n1", *by_hand, "qemu+tls://n2/system")
    before = qemu(lab, "n2")
    until_said("the virtual machine was migrated away manually")
    assert state(lab, "n1") == "shut off"
    move("n2")
    assert qemu(lab, "n2") == before


def test_a_copy_that_takes_too_long_ends_with_a_shutdown_and_a_boot(lab: LabUnderTest) -> None:
    apply(lab, machine(bandwidth="1MiB", timeout="8s"))
    move("n1")
    assert (
        events("resource_not_migrated")[-1]["reason"] == "the live migration took longer than 8 s"
    )
    assert "power button" in lab.output("n2", "cat", "/var/log/mail.console")
    assert (state(lab, "n1"), state(lab, "n2")) == ("running", "shut off")


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        ("virsh suspend mail", "the virtual machine is paused"),
        ("virsh destroy mail", "the guest shut down, or was stopped manually"),
        ("kill -9 $(cat /run/libvirt/qemu/mail.pid)", "QEMU or the guest has crashed"),
    ],
)
def test_a_change_by_hand_is_put_right(lab: LabUnderTest, command: str, reason: str) -> None:
    repairs = len(events("resource_drift_ended"))
    lab.output("n1", "sh", "-c", command)
    until(lambda: len(events("resource_drift_ended")) > repairs, "it is repaired")
    assert events("resource_drifted")[-1]["reason"] == reason
    assert state(lab, "n1") == "running"


def test_a_server_that_is_cut_off_freezes_and_ends_it_without_its_agent(lab: LabUnderTest) -> None:
    process = f"/proc/{qemu(lab, 'n1')}/status"
    lab.lab("bmc", "n1", "dead")
    lab.output("n1", "systemctl", "kill", "--kill-who=main", "--signal=STOP", "clusterctl-agent")
    lab.lab("cut", "n1", "--network", "all")
    until(lambda: "T (stopped)" in lab.output("n1", "cat", process), "it is frozen")
    until(lambda: lab.run("n1", "cat", process)[0], "it is ended")
    assert state(lab, "n2") == "shut off"
    before = boots(lab.directory)
    lab.lab("bmc", "n1", "ok")
    until_on(mail="n2")
    lab.lab("heal")
    until(lambda: boots(lab.directory) == before + 1, "it has booted after the fence")


def test_the_resource_agent_of_libvirt_fails_over(lab: LabUnderTest) -> None:
    if events("group_online"):
        clusterctl("stop", "group/mail", "--timeout", "150s")
        for name in ("monitor/guest", "resource/mail", "group/mail"):
            clusterctl("delete", name)
    until_well()
    parameters = {"config": "/srv/vm/mail.xml", "hypervisor": "qemu:///system"}
    group = document("Group", "old", servers=["n1", "n2"])
    apply(lab, group, ocf("old", "VirtualDomain", parameters))
    until_on(old="n1")
    lab.lab("crash", "n1")
    before = boots(lab.directory)
    until_on(old="n2")
    until(lambda: boots(lab.directory) == before + 1, "it has booted")
    clusterctl("stop", "group/old", "--timeout", "150s")
    assert qemu(lab, "n2") == ""
