"""Without a BMC: what `apply`, `doctor` and `simulate` say, and the YAML of
docs/guides/fencing.md."""

import re
from pathlib import Path

import pytest

from clusterctl.lab.forecast.stand_ins import StandIns
from clusterctl.planning.rules.fence_rules import advice_without_fence
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import Identity, Promise, Session
from reconciler.decide.servers.promises import FEATURE
from reconciler.plugin import Registry
from specs.loading.load import Source, load
from specs.rules.check import check, errors_of
from specs.rules.proof_rules import (
    BY_TIME,
    PAUSABLE,
    WATCHDOG,
    Expiry,
    advice_without_bmc,
    expiry_of,
)
from specs.spec_set import SpecSet
from tests.support.cli.fixtures import FakeCluster
from tests.support.forecast.simulate_setup import simulate
from tests.support.forecast.site import site, spec

PAGE = (Path(__file__).parents[3] / "docs/guides/fencing.md").read_text()
MIRROR = "type: mirror-disk, file: /data.img, size: 1GiB, mountPoint: /srv"
SHARED = "type: shared-disk, device: /dev/disk/by-id/wwn-0x5, mountPoint: /srv"
SIDES = "[{serverGroup: a, device: /dev/disk/by-id/a}, {serverGroup: b, device: /dev/disk/by-id/b}]"
HYBRID = f"type: hybrid-disk, sides: {SIDES}, size: 1GiB, mountPoint: /srv"


def shop(disk: str, rules: str = "") -> str:
    return site(rules, spec("Resource", "data", f"{{group: shop, {disk}}}"))


def read(text: str) -> SpecSet:
    return load([Source("site.yaml", text.encode())], Registry.discover())


@pytest.mark.parametrize(
    ("disk", "by_default", "if_listed"),
    [
        (MIRROR, True, True),
        (f"{MIRROR}, engine: drbd", True, True),
        (f"{MIRROR}, mode: async", False, False),
        (f"{MIRROR}, mode: async, engine: drbd", False, False),
        (SHARED, True, True),
        (f"{SHARED}, reservation: nvme", False, True),
        (f"{SHARED}, reservation: none", False, False),
        (HYBRID, True, True),
        (f"{HYBRID}, mode: async", False, False),
        (f"{HYBRID}, reservation: none", False, False),
    ],
)
def test_time_moves_only_disks_that_refuse_the_old_writer(
    disk: str, by_default: bool, if_listed: bool
) -> None:
    for rules, expected in (("", by_default), (BY_TIME, if_listed)):
        specs = read(shop(disk, rules))
        expiry = expiry_of(specs.groups["shop"].spec, specs.resources_of("shop"))
        assert (expiry is not Expiry.NEVER) is expected
    assert any(problem.code == "E0502" for problem in check(specs)) is not if_listed


def test_an_asynchronous_mirror_that_was_accepted_before_only_warns() -> None:
    problems = check(read(shop(f"{MIRROR}, mode: async", f"onStoreLoss: stop, {BY_TIME}")))
    assert not errors_of(problems)
    assert "W0605" in {problem.code for problem in problems}


def test_apply_says_what_to_write_and_is_quiet_afterwards() -> None:
    def warnings(text: str) -> list[str]:
        found = check(read(re.sub(r"fencing: \{levels: \[.*\]\}, ", "", text)))
        return [one.message for one in found if one.code == "W0602"]

    assert warnings(shop(MIRROR)) == warnings(site(BY_TIME)) == []
    assert warnings(site())[0].endswith(f"add {BY_TIME} to group/shop")
    unarmed = read(shop(MIRROR).replace(f", {WATCHDOG}", ""))
    assert advice_without_bmc(unarmed, "alpha") == f"add {WATCHDOG} to server/alpha"


@pytest.mark.parametrize(
    ("session", "hardware", "rules", "expected"),
    [
        ({}, True, "", ""),
        ({}, None, "", f"no hardware watchdog was found: add {BY_TIME} to group/shop"),
        ({}, False, BY_TIME, ""),
        ({"watchdog_s": 0}, None, "", "its watchdog is not armed"),
        ({"features": ()}, None, BY_TIME, "upgrade its agent"),
    ],
)
def test_doctor_goes_by_what_the_server_has_promised(
    session: dict[str, object], hardware: bool | None, rules: str, expected: str
) -> None:
    boot = {"server": "alpha", "boot_id": "b", "watchdog_s": 5, "dead_man_s": 10}
    live = Session(**{**boot, "incarnation": "i", "lease": 1, "features": (FEATURE,), **session})
    promised = {} if hardware is None else {"alpha": Promise(**boot, servers="", hardware=hardware)}
    records = StoredRecords(sessions={"alpha": live}, promises=promised)
    assert advice_without_fence(read(shop(MIRROR, rules)), records, "alpha") == expected


def test_listing_the_default_proofs_is_applied(cluster: FakeCluster) -> None:
    """That is how a group declines `expired`, so it must reach the agents."""
    cluster.online()
    for body in ("{}", "{proofs: [released, fenced, confirmed]}"):
        assert (
            cluster.run("apply", "-f", cluster.file("db.yaml", spec("Group", "db", body))).code == 0
        )
    assert (
        "proofs: [released, fenced, confirmed]" in cluster.run("get", "group/db", "-o", "yaml").out
    )


@pytest.mark.parametrize(
    ("specs", "faults", "expected"),
    [
        (shop(MIRROR), "--kill alpha --no-fence alpha", "moves gamma"),
        (shop(MIRROR), "--cut alpha/all --no-fence alpha", "moves gamma"),
        (shop(f"{MIRROR}, mode: async"), "--kill alpha --no-fence alpha", "down"),
    ],
    ids=["plug", "cut", "asynchronous"],
)
def test_simulate_knows(cluster: FakeCluster, specs: str, faults: str, expected: str) -> None:
    (found,) = simulate(cluster, specs, faults)["groups"]
    assert [found["result"], *found["after"]] == expected.split()


@pytest.mark.parametrize(
    ("disk", "rules", "expected"),
    [(MIRROR, "", True), (f"{MIRROR}, mode: async", f"onStoreLoss: stop, {BY_TIME}", False)],
)
def test_a_rehearsal_has_the_proofs_in_force(disk: str, rules: str, expected: bool) -> None:
    proofs = StandIns(specs_of(read(shop(disk, rules)), 1))._proofs("shop")
    assert ("expired" in proofs) is expected


@pytest.mark.parametrize(
    ("heading", "profile", "survives"),
    [
        ("Bare metal", "default", True),
        ("Virtual machines", "virtual", True),
        ("Clouds", "virtual", False),
        ("No fence device", "default", True),
    ],
)
def test_the_page_is_valid_and_survives_what_it_says(
    heading: str, profile: str, survives: bool
) -> None:
    block = re.findall(r"```yaml\n(.*?)```", PAGE.partition(f"## {heading}\n")[2], re.DOTALL)[0]
    networks = "[{name: private, cidr: 10.77.1.0/24}, {name: public, cidr: 10.77.2.0/24}]"
    block += spec("Cluster", "site", f"{{networks: {networks}, timing: {{profile: {profile}}}}}")
    block += "" if "kind: Group" in block else spec("Group", "db", "{}")
    specs = read(block + spec("Resource", "data", f"{{group: db, {SHARED}}}"))
    assert not errors_of(check(specs))
    assert (advice_without_bmc(specs, "n1") == "") is survives


def test_apply_and_doctor_say_that_time_moves_no_diskless_group_from_a_virtual_machine() -> None:
    text = site(BY_TIME)
    records = StoredRecords(
        sessions={"alpha": Session(server="alpha", boot_id="b", incarnation="i", lease=1)},
        identities={"alpha": Identity(server="alpha", virtual=True)},
    )
    assert advice_without_fence(read(text), records, "alpha") == PAUSABLE
    for disk, is_warned in ((text, True), (shop(MIRROR, BY_TIME), False)):
        virtual = read(disk.replace("networks:", "timing: {profile: virtual}, networks:", 1))
        assert (PAUSABLE in [problem.message for problem in check(virtual)]) is is_warned
