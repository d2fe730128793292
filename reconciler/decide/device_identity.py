"""Tells which server a fence device belongs to, by the GUID that it reports."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from specs.guid import same_guid, says_nothing
from specs.server import Server, fence_devices


@dataclass(frozen=True, slots=True)
class Known:
    """The known facts about the fence devices of one server.

    `uuid` is the machine's own UUID, "" if it is not known for every boot that counts. `found` are
    the GUIDs that devices reported while the machine ran, by what their settings switch. `lying`
    are devices that reported *off* while it ran. `others` are GUIDs of the other servers, and
    `foreign` are devices that reported one of them.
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
        """Return whether a device with this GUID surely belongs to another server."""
        return guid is not None and not says_nothing(guid) and is_among(guid, self.others)

    def identifies(self, guid: str | None, expected: str | None, outlets: str) -> bool:
        """Return whether a device with this GUID surely belongs to this server and is trusted."""
        if guid is None or is_among(guid, self.others) or outlets in self.lying:
            return False
        own = expected or self.uuid
        return own != "" and same_guid(guid, own)


def typed_guid(level: Mapping[str, Any]) -> str | None:
    """Return the `guid` of a fence level, or of the first of its devices that has one.

    A GUID that identifies no machine counts as absent.
    """
    guids = (str(device.get("guid") or "") for _, device in fence_devices(level))
    return next((guid for guid in guids if not says_nothing(guid)), None)


def typed_guids(server: Server) -> Iterator[str]:
    """Yield the GUIDs of all fence levels of a server."""
    for level in server.spec.fencing.levels if server.spec.fencing else ():
        if (guid := typed_guid(level)) is not None:
            yield guid


def is_among(guid: str, others: Iterable[str]) -> bool:
    """Return whether the GUID may belong to one of the others.

    A GUID that identifies no machine may be anybody's.
    """
    return says_nothing(guid) or any(same_guid(guid, other) for other in others)
