"""Descriptions of what a level switches: they are equal if the outlet is the same."""

from typing import Any

import pytest

from reconciler.fences.agent import Agent
from reconciler.fences.ipmi import Ipmi
from reconciler.fences.poison_pill import PoisonPill
from reconciler.fences.redfish import Redfish
from reconciler.plugin import FenceType

BMC: dict[str, Any] = {"address": "10.77.3.11", "user": "admin", "passwordFrom": {"env": "P"}}
GUID = "a1234567-89ab-cdef-a123-456789abcde1"


def pdu(**options: str) -> FenceType:
    return Agent.model_validate({"program": "fence_apc", "options": options})


def test_a_bmc_is_the_same_however_it_is_spoken_to() -> None:
    one = Ipmi.model_validate({**BMC, "timeout": "20s", "guid": GUID}).outlets()
    assert one == {"BMC 10.77.3.11"}
    assert one == Redfish.model_validate({**BMC, "user": "other"}).outlets()
    assert one == pdu(ip="10.77.3.11", login="admin").outlets()


def test_ports_and_systems_tell_several_behind_one_address_apart() -> None:
    assert Ipmi.model_validate({**BMC, "port": 6230}).outlets() == {"BMC 10.77.3.11:6230"}
    first = Redfish.model_validate({**BMC, "system": "/redfish/v1/Systems/1"}).outlets()
    assert first == {"BMC 10.77.3.11 /redfish/v1/Systems/1"}


@pytest.mark.parametrize(
    ("one", "other", "common"),
    [
        ({"ip": "a", "port": "7"}, {"ipaddr": "a", "plug": "7", "login": "x"}, True),
        ({"ip": "a", "port": "1,2"}, {"ip": "a", "port": "2, 3"}, True),
        ({"ip": "a", "port": "1"}, {"ip": "a", "port": "2"}, False),
        ({"ip": "a", "port": "1"}, {"ip": "b", "port": "1"}, False),
        ({"ip": "a", "port": "1", "switch": "1"}, {"ip": "a", "port": "1", "switch": "2"}, False),
        (
            {"region": "eu", "plug": "i-1"},
            {"region": "eu", "plug": "i-1", "shell_timeout": "9"},
            True,
        ),
        ({}, {}, False),
        ({"login": "admin"}, {"login": "admin"}, False),
    ],
)
def test_outlets_of_fence_agents(one: dict[str, str], other: dict[str, str], common: bool) -> None:
    assert bool(pdu(**one).outlets() & pdu(**other).outlets()) is common


def test_a_pill_is_for_the_server_that_it_is_written_in() -> None:
    pill = PoisonPill.model_validate({"disk": "/dev/sdq", "server": "n2"})
    assert pill.mistake("n2") is None
    assert pill.mistake("n3") == (
        "server",
        "this fencing level would reset n2, not n3; write server: n3",
    )


def test_a_found_identity_binds_a_bmc_unless_the_spec_names_one() -> None:
    found = "b1234567-89ab-cdef-a123-456789abcde1"
    assert Ipmi.model_validate(BMC).bound_to(found).guid == found
    assert Ipmi.model_validate({**BMC, "guid": GUID}).bound_to(found).guid == GUID
    assert pdu(ip="a").bound_to(found) == pdu(ip="a")


def test_a_type_written_for_the_first_release_needs_no_outlets() -> None:
    class Switch(FenceType):
        def device(self, clock):
            raise NotImplementedError

    assert Switch.model_validate({"type": "switch"}).outlets() == frozenset()
