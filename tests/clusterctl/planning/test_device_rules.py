"""What servers say of their disks stops an apply that would use them twice, with file and line."""

import json

import pytest

from reconciler.decide.records import MirrorRecord, ServerFacts
from reconciler.decide.records.storage_facts import Device, FreeSpace
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.planning.device_rules_setup import DATA, GOOD, tell


def applied(cluster: FakeCluster, text: str = DATA) -> tuple[int, str]:
    result = cluster.run("apply", "--dry-run", "-f", cluster.file("data.yaml", text))
    return result.code, "\n".join(line for line in result.err.splitlines() if "data.yaml" in line)


@pytest.fixture
def told(cluster: FakeCluster) -> FakeCluster:
    cluster.online()
    tell(cluster, "n1", GOOD)
    tell(cluster, "n2", GOOD)
    return cluster


def test_what_fits_is_applied_without_a_word(told: FakeCluster) -> None:
    assert applied(told) == (0, "")


@pytest.mark.parametrize(
    ("device", "code", "said"),
    [
        ({"use": "swap space"}, "E0312", "/dev/vg0/data is swap space on n2"),
        ({"use": "mounted on /home"}, "E0312", "is mounted on /home on n2"),
        ({"use": "a physical volume of LVM"}, "E0312", "is a physical volume of LVM on n2"),
        ({"size": 32 << 20}, "E0313", "has 33554432 bytes on n2, but size is 67108864"),
    ],
)
def test_a_device_of_somebody_else_is_refused(
    told: FakeCluster, device: dict[str, object], code: str, said: str
) -> None:
    tell(told, "n2", GOOD.model_copy(update=device))
    status, errors = applied(told)
    assert status == 2
    assert said in errors
    assert f"[{code}]" in errors
    line = DATA.splitlines().index(
        "  size: 64MiB" if code == "E0313" else "  device: /dev/vg0/data"
    )
    assert f"data.yaml:{line + 1}:" in errors


def test_its_own_mount_is_no_other_use(told: FakeCluster) -> None:
    tell(told, "n2", GOOD.model_copy(update={"use": "mounted on /srv/data"}))
    assert applied(told) == (0, "")


SHARED = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec: {group: web, type: shared-disk, device: /dev/vg0/data, reservation: none, mountPoint: /srv}
"""
FAILS = "this disk was never used and has no formatConsent, so its first start will fail"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (DATA.replace("device: /dev/vg0/data", "file: /var/lib/data.img"), 9),
        (DATA, 9),
        (SHARED, 4),
    ],
)
def test_a_new_disk_that_nobody_may_format_is_a_warning(
    told: FakeCluster, text: str, line: int
) -> None:
    for server in ("n1", "n2"):
        tell(told, server, GOOD.model_copy(update={"holds": ""}))
    status, errors = applied(told, text)
    assert status == 0
    assert f"data.yaml:{line}:" in errors
    assert f"warning: spec.mountPoint: {FAILS}" in errors
    assert ("unless it has a file system" in errors) == ("/dev" in text)
    between = ", " if text == SHARED else "\n  "
    consented = text.replace("mountPoint", f"formatConsent: word{between}mountPoint")
    assert applied(told, consented) == (0, "")


def test_a_disk_that_ran_needs_no_consent(told: FakeCluster) -> None:
    text = DATA.replace("device: /dev/vg0/data", "file: /var/lib/data.img")
    record = MirrorRecord(resource="data", servers=("n1",), generation="g", epoch=1, nonce="x")
    told.put(KEYS.mirror("data"), record)
    assert FAILS not in applied(told, text)[1]


def test_a_directory_in_fstab_is_refused(told: FakeCluster) -> None:
    tell(told, "n1", GOOD, fstab=("/srv/data",))
    status, errors = applied(told)
    assert (status, "/etc/fstab" in errors) == (2, True)


def test_what_nobody_knows_is_a_warning(told: FakeCluster) -> None:
    tell(told, "n1")
    told.remove(KEYS.server_facts("n2"))
    status, errors = applied(told)
    assert status == 0
    assert "warning: spec.device: n1 has no device /dev/vg0/data" in errors
    assert "n2 has not reported its devices" in errors


def test_room_for_files_is_told_when_they_are_new(told: FakeCluster) -> None:
    little = (FreeSpace(directory="/", free=1 << 20),)
    tell(told, "n1", free=little)
    text = DATA.replace("device: /dev/vg0/data", "file: /var/lib/data.img")
    status, errors = applied(told, text)
    assert status == 0
    assert "/var/lib/data.img needs 67108864 bytes, but n1 has 1048576 free" in errors
    assert "free [W0612]" in errors


def test_an_apply_that_does_not_change_the_disk_looks_at_nothing(told: FakeCluster) -> None:
    assert told.run("apply", "-f", told.file("data.yaml", DATA)).code == 0
    tell(told, "n2", GOOD.model_copy(update={"use": "swap space"}))
    assert told.run("apply", "-f", told.file("data.yaml", DATA)).code == 0
    told.file("data.yaml", DATA.replace("/srv/data", "/srv/other"))
    result = told.run("diff", "-f", str(told.directory / "data.yaml"))
    assert "is swap space on n2" in result.err


HYBRID = """\
apiVersion: clusterctl/v1
kind: ServerGroup
metadata: {name: left}
spec: {servers: [n1]}
---
apiVersion: clusterctl/v1
kind: ServerGroup
metadata: {name: right}
spec: {servers: [n2]}
---
apiVersion: clusterctl/v1
kind: Group
metadata: {name: db}
spec: {serverGroups: [left, right]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: both}
spec:
  group: db
  type: hybrid-disk
  sides:
    - {serverGroup: left, device: /dev/vg0/left}
    - {serverGroup: right, device: /dev/vg0/right}
  reservation: none
  size: 64MiB
  mountPoint: /srv/both
"""


def test_of_a_hybrid_disk_each_server_needs_only_that_of_its_server_group(
    told: FakeCluster,
) -> None:
    left = Device(names=("/dev/vg0/left",), size=128 << 20)
    tell(told, "n1", left)
    tell(told, "n2", left.model_copy(update={"names": ("/dev/vg0/right",)}))
    status, errors = applied(told, HYBRID)
    assert (status, "W0611" in errors, "E03" in errors) == (0, False, False), errors
    tell(told, "n1", left.model_copy(update={"size": 100 << 20}))
    status, errors = applied(told, HYBRID)
    assert status == 2
    assert "/dev/vg0/left has 104857600 bytes on n1" in errors
    assert "the mirror's metadata needs 67108864" in errors
    tell(told, "n1", GOOD)
    assert "n1 has no device /dev/vg0/left" in applied(told, HYBRID)[1]


def test_a_time_out_that_the_watchdog_does_not_take_is_told_with_the_one_that_it_has(
    told: FakeCluster,
) -> None:
    server = """\
apiVersion: clusterctl/v1
kind: Server
metadata: {name: n1}
spec:
  addresses: {private: 10.77.1.11, public: 10.77.2.11}
  watchdog: {timeout: 1s}
"""
    assert "W0613" not in applied(told, server)[1]
    told.put(KEYS.server_facts("n1"), ServerFacts(server="n1", boot_id="b", watchdog_least_s=9.0))
    code, said = applied(told, server)
    assert code == 0
    assert "data.yaml:6:23  warning: spec.watchdog.timeout: /dev/watchdog of n1" in said
    assert "supports no timeout below 9s" in said
    assert "set sessionTTL: 25s, stallTolerance: 4s" in said, "what has to change with it"
    told.put(KEYS.server_facts("n1"), ServerFacts(server="n1", boot_id="b", watchdog_turns=2))
    said = applied(told, server.replace("1s", "2s"))[1]
    assert "runs its timeout twice, so a reset can take 10s" in said
    assert "set sessionTTL: 26s, stallTolerance: 4s" in said
    advised = "timing={sessionTTL: 26s, stallTolerance: 4s}"
    assert told.run("set", "cluster/demo", advised).code == 0
    code, said = applied(told, server.replace("1s", "3s"))
    assert (code, "watchdog.timeout" in said) == (0, False)


def test_a_physical_volume_may_become_a_disk_without_a_file_system(told: FakeCluster) -> None:
    raw = SHARED.replace("mountPoint: /srv", "fileSystem: none")
    volume = {"use": "an LVM physical volume", "holds": "LVM2_member"}
    tell(told, "n2", GOOD.model_copy(update=volume))
    status, errors = applied(told, raw)
    assert (status, "which must no longer use it" in errors, FAILS in errors) == (0, True, False)
    tell(told, "n2", GOOD.model_copy(update={"use": "swap space", "holds": "swap"}))
    assert "[E0312]" in applied(told, raw)[1]


def test_doctor_names_what_could_use_a_raw_disk_outside_the_cluster(told: FakeCluster) -> None:
    def findings() -> list[tuple[str, str, str]]:
        checks = json.loads(told.run("doctor", "-o", "json").out)
        return [(c["result"], c["reason"], c["next"]) for c in checks if c["id"] == "raw-disks"]

    raw = SHARED.replace("mountPoint: /srv", "fileSystem: none")
    assert told.run("apply", "--yes", told.file("raw.yaml", raw)).code == 0
    assert [result for result, _, _ in findings()] == ["PASS"]
    volume = {"use": "an LVM physical volume", "holds": "LVM2_member"}
    tell(told, "n2", GOOD.model_copy(update=volume))
    ((result, text, then),) = findings()
    assert (result, then) == ("WARN", "on n2: clusterctl volume gate")
    assert "/dev/vg0/data of data is an LVM physical volume on n2" in text
    told.remove(KEYS.group("web"))
    assert told.run("delete", "resource/web-server", "--yes").code == 0
    assert "no resource of group web uses data" in findings()[0][1]
