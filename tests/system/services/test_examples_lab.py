"""Examples 16 to 21 in one lab, as their clients see them. The lab's client is also the router and
the name server. Each test but the last leaves every group on n1."""

import json
from collections.abc import Iterator

import pytest

from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, in_process, needs_lab
from tests.support.services.bed import needs
from tests.support.services.daemons import KEY, ZONE, named_conf

pytestmark = [
    *needs("smbd", "smbclient", "cupsd", "bird", "named", "bindfs", "avahi-publish"),
    *needs_lab[:2],
]
EXAMPLES = {
    "files": "16-file-server",
    "print": "17-print-server",
    "portal": "18-remote-sites",
    "wiki": "19-dns-name",
    "gallery": "20-nas",
    "kiosk": "21-config-sync",
}
ADDRESSES = {"n1": "10.77.2.11", "n2": "10.77.2.12"}
SMB = "smbclient //10.77.2.116/documents -t 5 -U anna%secret"
CUPS = "-h 10.77.2.117"
BIRD = "mkdir -p /run/bird; pgrep -x bird || bird >/dev/null 2>&1"
WAIT_S = 120


def sh(lab: LabUnderTest, node: str, script: str) -> str:
    """Return what a script prints, whether it succeeds or not."""
    _, output, errors = lab.run(node, "sh", "-c", script)
    return output + errors


def put(lab: LabUnderTest, node: str, path: str, text: str) -> None:
    lab.output(node, "sh", "-ec", 'mkdir -p "${0%/*}"; printf %s "$1" >"$0"', path, text)


def ctl(*arguments: str) -> str:
    status, output, errors = in_process(*arguments)
    assert status == 0, f"{arguments}: {errors}{output}"
    return output


def until(lab: LabUnderTest, node: str, condition: str) -> None:
    eventually(
        lambda: lab.run(node, "sh", "-c", f"{condition} || ! sleep 0.5")[0] == 0, condition, WAIT_S
    )


def bring_to(server: str, *groups: str) -> None:
    for group in groups or EXAMPLES:
        ctl("wait", f"group/{group}", "--for", "online", "--timeout", "120s")
        move = ("move", f"group/{group}", "--to", server)
        eventually(
            lambda g=group, m=move: owner(g) == server or not in_process(*m)[0], group, WAIT_S
        )


def owner(group: str) -> str:
    return json.loads(ctl("get", f"group/{group}", "-o", "json"))[0]["status"]["owner"]


def example(group: str, file: str = "") -> str:
    return (SOURCE / "examples" / EXAMPLES[group] / (file or f"{group}.yaml")).read_text()


def apply(lab: LabUnderTest, text: str) -> None:
    file = lab.directory.parent / "specs.yaml"
    file.write_text(text)
    ctl("apply", "-f", str(file))


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("services") / "d"
    with LabUnderTest.running(directory, shown=[("status",), ("events",)]) as made:
        policy = {"example.org": "grant cluster name wiki.example.org A AAAA TXT"}
        put(made, "client", "/run/dns/named.conf", named_conf("/run/dns", policy))
        put(made, "client", "/run/dns/example.org", f"{ZONE}ns A 10.77.2.200\n")
        put(made, "client", "/etc/bird/bird.conf", example("portal", "router.conf"))
        made.output("client", "sh", "-ec", f"{BIRD}; named -n 1 -c /run/dns/named.conf")
        for server in ADDRESSES:
            put(made, server, "/etc/clusterctl/secrets/anna", "secret")
            put(made, server, "/etc/clusterctl/secrets/dns.key", KEY)
            put(made, server, "/etc/bird/bird.conf", example("portal", "bird.conf"))
            made.output(server, "sh", "-ec", f"useradd --uid 2001 anna; {BIRD}")
            until(made, server, "birdc show protocols | grep Established")
        put(made, "n1", "/etc/kiosk/greeting", "hello")
        put(made, "client", "/srv/picture", "a cat")
        apply(made, "---\n".join(example(group) for group in EXAMPLES))
        bring_to("n1")
        yield made


def assert_served_by(lab: LabUnderTest, server: str) -> None:
    address = ADDRESSES[server]
    until(lab, "client", f"ip route get 10.88.0.10 | grep 'via {address}'")
    until(lab, "client", "wget -qO- --no-proxy -T2 -t1 http://10.88.0.10:8018/")
    until(lab, "client", f"test $(dig +short @10.77.2.200 wiki.example.org) = {address}")
    until(lab, "client", f"wget -qO- --no-proxy -T2 -t1 {address}:8020/picture | grep 'a cat'")
    until(lab, "client", f"{SMB} -c ls && lpstat {CUPS} -p invoices")
    until(lab, server, "pgrep -f 'http.server 802[1]'")


def test_everything_moves_and_leaves_nothing_behind(lab: LabUnderTest) -> None:
    assert_served_by(lab, "n1")
    put(lab, "n1", "/etc/kiosk/greeting", "good morning")
    sh(lab, "n1", "cd /var/lib/gallery; trap '' TERM; setsid sleep 999 >/dev/null 2>&1 &")
    bring_to("n2")
    assert_served_by(lab, "n2")
    assert sh(lab, "n2", "cat /etc/kiosk/greeting") == "good morning"
    assert (
        sh(lab, "n1", "ps -eo comm | grep -Ex 'smbd|cupsd|bindfs|sleep'; grep gallery /proc/mounts")
        == ""
    )
    assert "written on n2" in ctl("config", "restore", "kiosk-settings", "--to", "v1")
    assert "n3 may now publish" in ctl("config", "allow")
    bring_to("n1")
    assert sh(lab, "n1", "cat /etc/kiosk/greeting") == "hello"
    events = ctl("events", "-o", "json")
    assert [
        n for n in ("_not_published", "_not_withdrawn", "_detached", "_not_sync") if n in events
    ] == []
    eventually(lambda: ctl("get", "monitors").count("healthy") >= len(EXAMPLES), "monitors", WAIT_S)


def test_a_new_agent_restarts_nothing_and_publishes_what_it_missed(lab: LabUnderTest) -> None:
    programs = "pgrep -ox smbd; pgrep -x 'cupsd|bindfs'"
    before = sh(lab, "n1", programs)
    lab.lab("kill", "n1/agent")
    put(lab, "n1", "/etc/kiosk/meanwhile", "new")
    eventually(lambda: "meanwhile" in ctl("config", "history", "kiosk-settings"), "a version")
    assert_served_by(lab, "n1")
    assert sh(lab, "n1", programs) == before


def test_a_mount_that_is_removed_dies_or_hangs(lab: LabUnderTest) -> None:
    for fault in ("umount /var/lib/gallery", "kill -KILL $(pgrep -x bindfs)"):
        lab.output("n1", "sh", "-c", fault)
        until(lab, "n1", "cat /var/lib/gallery/picture")
    lab.output("n1", "sh", "-c", "kill -STOP $(pgrep -x bindfs)")
    bring_to("n2", "gallery")
    assert sh(lab, "n1", "pgrep -x bindfs; grep gallery /proc/mounts") == ""
    assert "resource_stop_failed" not in ctl("events", "-o", "json")
    bring_to("n1", "gallery")


def test_full_disks_refuse_clients_and_still_start(lab: LabUnderTest) -> None:
    sh(
        lab,
        "n1",
        "for f in /var/lib/files/fill /var/lib/print/fill; do fallocate -l 99M $f; yes >>$f; done",
    )
    assert "DISK_FULL" in sh(lab, "client", f"{SMB} -c 'put /bin/bash big'")
    assert "request id" not in sh(lab, "client", f"lp {CUPS} -d invoices /bin/bash")
    for name in ("files-shares", "print-queues"):
        ctl("stop", f"resource/{name}")
        ctl("start", f"resource/{name}")
    assert_served_by(lab, "n1")
    lab.output("n1", "rm", "/var/lib/files/fill", "/var/lib/print/fill")


def test_the_name_is_in_mdns_and_goes_with_its_group(lab: LabUnderTest) -> None:
    for node in ("n1", "client"):
        interface = lab.output(node, "ip", "-o", "address", "show", "to", "10.77.2.0/24").split()[1]
        put(lab, node, "/etc/avahi/avahi-daemon.conf", f"[server]\nallow-interfaces={interface}\n")
        lab.output(node, "sh", "-ec", "mkdir -p /run/dbus; dbus-daemon --system; avahi-daemon -D")
    apply(lab, example("wiki").replace("  ttl:", "  mdns: true\n  ttl:"))
    until(lab, "client", "avahi-resolve -4 -n wiki.local | grep 10.77.2.11")
    ctl("stop", "group/wiki")
    assert sh(lab, "client", "dig +short @10.77.2.200 wiki.example.org") == ""
    assert sh(lab, "n1", "pgrep -x avahi-publish") == ""
    apply(lab, example("wiki"))
    ctl("start", "group/wiki")
    bring_to("n1", "wiki")


def test_what_clients_were_promised_is_there_after_a_crash(lab: LabUnderTest) -> None:
    put(lab, "n1", "/etc/kiosk/last", "words")
    eventually(lambda: "kiosk/last" in ctl("config", "history", "kiosk-settings"), "a version")
    work = f"""cd /run; for n in $(seq 999); do test -e enough && break; echo "text $n" >text
        {SMB} -c "put text $n" && echo $n >>written
        job=$(timeout 5 lp {CUPS} -d invoices -H hold text) && echo $n $job >>accepted
    done; touch ended"""
    lab.output("client", "sh", "-c", 'setsid sh -c "$0" </dev/null >/dev/null 2>&1 &', work)
    until(lab, "client", "test $(wc -l </run/accepted) -ge 5")
    lab.lab("crash", "n1")
    until(lab, "client", "touch /run/enough; test -e /run/ended")

    assert_served_by(lab, "n2")
    assert sh(lab, "n2", "cat /etc/kiosk/last") == "words"
    for number in lab.output("client", "cat", "/run/written").split():
        assert f"text {number}\n" in sh(lab, "client", f"{SMB} -c 'get {number} -'")
    for line in lab.output("client", "cat", "/run/accepted").splitlines():
        number, _, _, _, job, *_ = line.split()
        lab.output("client", "sh", "-c", f"lp {CUPS} -i {job} -H resume")
        until(lab, "client", f"grep -x 'text {number}' /srv/invoices.out")

    ctl("wait", "server/n1", "--for", "online", "--timeout", "120s")
    sh(lab, "n1", BIRD)
    bring_to("n1")
    assert_served_by(lab, "n1")


def test_a_server_that_is_alone_ends_all_of_it_without_its_agent(lab: LabUnderTest) -> None:
    lab.lab("bmc", "n1", "dead")
    put(lab, "n1", "/etc/clusterctl/disabled/agent", "")
    lab.lab("kill", "n1/agent")
    lab.lab("cut", "n1", "--network", "all")
    until(lab, "n1", "! birdc show route | grep 10.88.0.10")
    until(lab, "n1", "! ps -eo comm | grep -Ex 'smbd|cupsd|bindfs'")
    lab.lab("bmc", "n1", "ok")
    assert_served_by(lab, "n2")
