"""Identifies the server that a fence device controls, by the GUID that the device reports."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from specs.guid import same_guid, says_nothing
from specs.server import Server, fence_devices


@dataclass(frozen=True, slots=True)
class Known:
    """The known facts about the fence devices of one server.

    `uuid` is the machine's UUID, or "" unless it is known for every boot that the fence must cover.
    Devices are identified by the outlets that they switch. `found` pairs each device with the GUID
    that it reported while the machine ran.

    `lying` lists devices that reported *off* while the machine ran. `others` lists the GUIDs of the
    other servers. `foreign` lists devices that reported one of those GUIDs.
    """

    uuid: str = ""
    found: tuple[tuple[str, str], ...] = ()
    lying: tuple[str, ...] = ()
    others: tuple[str, ...] = ()
    foreign: tuple[str, ...] = ()

    def guid(self, level: Mapping[str, Any], outlets: str) -> str | None:
        """Return the GUID that the device must report before any command is sent.

        The GUID in the spec takes precedence over the discovered one.
        """
        typed = typed_guid(level)
        return typed if typed is not None else dict(self.found).get(outlets)

    def is_anothers(self, guid: str | None) -> bool:
        """Return whether a fence device with this GUID is known to control another server."""
        return guid is not None and not says_nothing(guid) and is_among(guid, self.others)

    def identifies(self, guid: str | None, expected: str | None, outlets: str) -> bool:
        """Return whether a device with this GUID is trusted and known to control this server."""
        if guid is None or is_among(guid, self.others) or outlets in self.lying:
            return False
        own = expected or self.uuid
        return own != "" and same_guid(guid, own)


def typed_guid(level: Mapping[str, Any]) -> str | None:
    """Return the GUID configured for a fence level, or None if there is none.

    If the level has no `guid`, the first `guid` among its devices is used. A placeholder GUID that
    identifies no machine is ignored.
    """
    guids = (str(device.get("guid") or "") for _, device in fence_devices(level))
    return next((guid for guid in guids if not says_nothing(guid)), None)


def typed_guids(server: Server) -> Iterator[str]:
    """Yield the GUIDs of all fence levels of a server."""
    for level in server.spec.fencing.levels if server.spec.fencing else ():
        if (guid := typed_guid(level)) is not None:
            yield guid


def is_among(guid: str, others: Iterable[str]) -> bool:
    """Return whether `guid` may identify the same machine as a GUID in `others`.

    A placeholder GUID, which identifies no machine, is assumed to match.
    """
    return says_nothing(guid) or any(same_guid(guid, other) for other in others)
