"""Decides whether groups may keep running while other servers may consider this one dead.

A server that hears no majority, or is not heard by one, may lose its groups to others within half a
second, even if the fence device only claims to have worked. So its groups are frozen, unless the
store keeps confirming that this server still owns them. A confirmation counts from when it was
requested. Pure; `freezing` uses it.
"""

from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True)
class Contact:
    """The state of this server's two-way contact with a majority of the servers.

    `since` is since when they and this server hear each other, `lost_since` since when they do not.
    `storeless` means that the majority had no store when it was last heard, so no server could take
    over a group.
    """

    since: float | None = None
    lost_since: float | None = None
    storeless: bool = False


def follow(contact: Contact, now: float, linked: bool | None, storeless: bool) -> Contact:
    """Return the new contact.

    `linked` None means that this server was paused and cannot tell. Then the contact starts again,
    because the others may have acted meanwhile.
    """
    if linked is None:
        return replace(contact, since=None)
    if linked:
        since = now if contact.since is None else contact.since
        return Contact(since, None, storeless)
    lost_since = now if contact.lost_since is None else contact.lost_since
    return replace(contact, since=None, lost_since=lost_since)


def must_freeze(contact: Contact, now: float, within: float, confirmed_at: float) -> bool:
    """Return whether to freeze a group.

    `within` is how long the store may take to confirm after the contact was lost.
    """
    if contact.lost_since is None or contact.storeless:
        return False
    return now - contact.lost_since >= within and now - confirmed_at > 2 * within


def may_thaw(
    contact: Contact, now: float, within: float, frozen_at: float, confirmed_at: float
) -> bool:
    """Return whether a frozen group may go on.

    That needs a confirmation that was requested after the freeze. In addition, nobody may have
    moved the group since: the confirmation is fresh, or a majority has been in contact ever since.
    """
    if confirmed_at <= frozen_at:
        return False
    in_contact = contact.since is not None and contact.since <= confirmed_at
    return in_contact or now - confirmed_at <= 2 * within
