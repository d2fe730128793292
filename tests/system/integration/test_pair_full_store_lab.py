"""Agents of a pair restart while the store is full, so they cannot create their sessions."""

from collections.abc import Iterator

import pytest

from tests.support.actions.typed import ctl, owners
from tests.support.lab import pair_lab as pair
from tests.support.lab.lab_under_test import LabUnderTest, eventually, needs_lab
from tests.support.lab.store_alarm import raise_no_space

pytestmark = [pytest.mark.timeout(600), *needs_lab, pytest.mark.long]

REPAIR = "clusterctl store repair"
FENCES = ("fence_requested", "machine_reset")
SITE = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: site}
spec: {servers: [n1, n2]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: site-address}
spec: {group: site, type: floating-ip, address: 10.77.2.110}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("full") / "lab"
    with LabUnderTest.running(directory, "--servers", "2", "--profile", "wan") as running:
        pair.apply(running, SITE)
        yield running


def advice(lab: LabUnderTest, server: str) -> list[str]:
    blocked = [event for event in pair.events(lab, server) if event["name"] == "pair_blocked"]
    return [event["fields"]["next_command"] for event in blocked]


def repairs(lab: LabUnderTest, server: str) -> bool:
    """Run the repair. Return False if it fails because the spare is still starting."""
    code, _, errors = lab.run(server, *REPAIR.split())
    assert code == 0 or "defragment the spare member:" in errors, errors
    return code == 0


@pytest.mark.parametrize("restarted", [("n1",), ("n2",), pair.SERVERS], ids="-".join)
def test_they_advise_the_repair_and_it_works(lab: LabUnderTest, restarted: tuple[str, ...]) -> None:
    with pair.events_shown(lab):
        pair.mend(lab)
        ctl("wait", "group/site", "--for", "online", "--timeout", "60s")
        placed, before = owners(), {name: len(advice(lab, name)) for name in pair.SERVERS}
        fences = pair.count(lab, *FENCES)  # the lab's drills

        raise_no_space(lab)
        for name in restarted:
            lab.lab("kill", f"{name}/agent")
        eventually(
            lambda: all(advice(lab, name)[before[name] :] for name in restarted), "the advice", 120
        )
        if restarted == pair.SERVERS:  # neither has a session, so one yields the spare vote
            eventually(lambda: bool(pair.holders(lab)), "the vote is taken", 120)
            (place,) = pair.holders(lab)
            (other,) = set(pair.SERVERS) - {place}
            elsewhere = f"on {place}: {REPAIR}"
            eventually(lambda: advice(lab, other)[-1] == elsewhere, "the holder is named", 120)
        else:
            (place,) = restarted
            eventually(lambda: place not in lab.records().sessions, "the old session expires", 120)
        eventually(lambda: repairs(lab, place), "the repair", 120)

        pair.mend(lab)
        ctl("wait", "group/site", "--for", "online", "--timeout", "60s")
        assert owners() == placed
        given = {one for name in pair.SERVERS for one in advice(lab, name)[before[name] :]}
        assert all(one.endswith(REPAIR) for one in given), given
        assert pair.count(lab, *FENCES) == fences
