"""Admission follows a mirror by its disks, and says what happens to existing data."""

from pathlib import Path
from typing import Any

import pytest

from clusterctl.planning.rules import readiness_rules
from clusterctl.planning.rules.engine_rules import engine_of
from reconciler.adapters.linux.existing_data import inspect
from reconciler.decide.records import MirrorRecord, Session
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.records.readiness import ExistingData, Findings
from specs.spec_set import SpecSet
from tests.support.cli.fixtures import KEYS, FakeCluster, Result
from tests.support.planning.device_rules_setup import DATA
from tests.support.planning.mirror_lineage_setup import DEVICE, RECORD
from tests.support.resources.places import resource_from

RENAMED = DATA.replace("name: data", "name: books")
BLANK, EXT4 = ExistingData(content=""), ExistingData(content="ext4")
MIRRORED = ExistingData(content="ext4", mirror="data")


def apply(cluster: FakeCluster, text: str, *more: str) -> Result:
    file = cluster.file("data.yaml", text)
    return cluster.run(
        "apply", "-f", file, "--source", "disks", "--prune", "--yes", "--stop", *more
    )


def devices(text: str, n1: str = DEVICE, n2: str = DEVICE) -> str:
    return text.replace(f"device: {DEVICE}", f"devices: {{n1: {n1}, n2: {n2}}}")


def answer(cluster: FakeCluster, **found: ExistingData) -> None:
    async def ask(_: object, resources: Any, __: object) -> readiness_rules.Survey:
        findings = {server: {"books": Findings(existing=one)} for server, one in found.items()}
        return readiness_rules.Survey(resources, {}, (), findings)

    cluster.monkeypatch.setattr(readiness_rules, "_ask", ask)


@pytest.fixture
def served(cluster: FakeCluster) -> FakeCluster:
    cluster.online()
    assert apply(cluster, DATA).code == 0
    cluster.put(KEYS.mirror("data"), RECORD)
    return cluster


def test_a_rename_and_the_replacement_of_the_stale_disk_are_admitted(served: FakeCluster) -> None:
    for text in (RENAMED, devices(DATA, n1="/dev/vg0/new")):
        assert apply(served, text, "--dry-run").code == 0


def test_changes_that_would_strand_the_data_are_refused(served: FakeCluster) -> None:
    for text, reason in (
        (devices(DATA, n2="/dev/vg0/new"), f"only on {DEVICE} of n2"),
        (devices(RENAMED, n1="/dev/vg0/new"), "two changes separately"),
        (f"{DATA}  engine: drbd\n", "set `engine: own`"),
        (f"{RENAMED}  engine: drbd\n", "set `engine: own`"),
        (f"{DATA}  metadataFile: /var/meta\n", "keep its metadataFile"),
        (RENAMED.replace("64MiB", "32MiB"), "cannot shrink"),
    ):
        result = apply(served, text, "--dry-run")
        assert (result.code, reason in result.err) == (2, True), result.err


def test_no_rename_beside_an_agent_that_goes_by_names(served: FakeCluster) -> None:
    status = MirrorStatus(resource="data", server="n1", boot_id="b")
    served.put(KEYS.mirror_status("n1", "data"), status)
    result = apply(served, RENAMED, "--dry-run")
    assert (result.code, "the agent of n1 does not identify" in result.err) == (2, True)


def test_a_deleted_mirror_keeps_its_size_until_its_disks_are_erased(cluster: FakeCluster) -> None:
    cluster.online()
    cluster.put(KEYS.mirror("data"), RECORD)
    smaller = RENAMED.replace("64MiB", "32MiB")
    assert "[E0315]" in apply(cluster, smaller, "--dry-run").err
    answer(cluster, n1=BLANK, n2=BLANK)
    assert apply(cluster, smaller, "--dry-run").code == 0


def test_a_hybrid_disk_keeps_its_name(cluster: FakeCluster) -> None:
    objects = (
        ("ServerGroup", "left", "servers: [n1]"),
        ("ServerGroup", "right", "servers: [n2]"),
        ("Group", "db", "serverGroups: [left, right]"),
        (
            "Resource",
            "data",
            (
                "group: db, type: hybrid-disk, size: 64MiB, mountPoint: /srv/db, sides: ["
                "{serverGroup: left, device: /dev/vg/a}, {serverGroup: right, device: /dev/vg/b}]"
            ),
        ),
    )
    text = "---\n".join(
        f"apiVersion: clusterctl/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
        for kind, name, spec in objects
    )
    cluster.online()
    assert apply(cluster, text).code == 0
    record = MirrorRecord(resource="data", servers=("left",), generation="ab", epoch=2)
    cluster.put(KEYS.mirror("data"), record)
    for before, after, code in (
        ("name: data", "name: x", 2),
        ("vg/a", "vg/c", 2),
        ("vg/b", "vg/c", 0),
    ):
        result = apply(cluster, text.replace(before, after), "--dry-run")
        assert (result.code, "[E0330]" in result.err) == (code, bool(code)), result.err


def test_the_stored_engine_overrules_the_guess() -> None:
    record = RECORD.model_copy(update={"generation": "AB"})
    assert engine_of("data", SpecSet.of(()), {"data": record}) == "own"


def test_plan_says_which_side_is_overwritten(cluster: FakeCluster) -> None:
    cluster.online()
    cluster.put(KEYS.mirror("data"), RECORD)
    for n1, n2, effect in (
        (BLANK, EXT4, "the blank disk of n1 will be overwritten with the data of n2"),
        (EXT4, EXT4, "n1 holds ext4; n2 holds ext4; nothing is overwritten"),
        (MIRRORED, MIRRORED, "n1 is out of date and will be overwritten"),
        (EXT4, MIRRORED, "n1 is overwritten only after"),
        (MIRRORED, BLANK, "stays down until you choose"),
        (EXT4, ExistingData(), "the disk of n2 could not be inspected"),
    ):
        answer(cluster, n1=n1, n2=n2)
        shown = cluster.run("plan", "-f", cluster.file("data.yaml", RENAMED))
        assert effect in shown.err + shown.out
        assert "W0614" not in shown.err + shown.out


def test_plan_says_what_a_shared_disk_hides(cluster: FakeCluster, tmp_path: Path) -> None:
    (tmp_path / "point/base").mkdir(parents=True)
    text = RENAMED.replace("mirror-disk", "shared-disk").replace("  size: 64MiB\n", "")
    text = text.replace("/srv/data", f"{tmp_path}/point")
    cluster.online()
    answer(cluster, n2=inspect(resource_from(text), "n2"))
    shown = cluster.run("plan", "-f", cluster.file("data.yaml", text))
    assert f"hide existing files in {tmp_path}/point on n2, such as 'base'" in shown.err + shown.out


def test_a_new_mirror_between_older_agents_needs_a_confirmation(cluster: FakeCluster) -> None:
    cluster.online()
    for name in ("n1", "n2"):
        old = Session(
            server=name, boot_id=f"boot-{name}", incarnation="i", lease=1, version="0.1.0"
        )
        cluster.put(KEYS.session(name), old)
    result = cluster.run("apply", "-f", cluster.file("data.yaml", DATA))
    assert (result.code, "may overwrite existing data on n1 or n2" in result.err) == (5, True)


def test_continuing_a_mirror_with_unrecorded_disks_needs_a_confirmation(
    cluster: FakeCluster,
) -> None:
    cluster.online()
    record = MirrorRecord(resource="books", servers=("n1",), generation="ab", epoch=1)
    cluster.put(KEYS.mirror("books"), record)
    answer(cluster, n1=ExistingData(content="ext4", mirror="books"))
    result = cluster.run("apply", "-f", cluster.file("data.yaml", RENAMED))
    assert (result.code, "unless these are the same disks" in result.err) == (5, True)
