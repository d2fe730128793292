"""Decides whether groups may keep running while other servers may consider this one dead.

A server that has no two-way contact with a majority may lose its groups to other servers within
half a second. That happens even if the fence device falsely reports success. So the server freezes
its groups, unless the store keeps confirming that it still owns them. The age of a confirmation is
measured from its request. This module does no I/O; `freezing` uses it.
"""

from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True)
class Contact:
    """The state of this server's two-way contact with a majority of the servers.

    `since` is the time at which the contact began, and `lost_since` the time at which it was lost.
    `storeless` means that the majority had no working store when it was last heard, so no server
    could take over a group.
    """

    since: float | None = None
    lost_since: float | None = None
    storeless: bool = False


def follow(contact: Contact, now: float, linked: bool | None, storeless: bool) -> Contact:
    """Return the updated state of this server's contact with a majority of the servers.

    `linked` says whether there is contact now. It is None if this server was paused and cannot
    tell. In that case the contact counts as new, because other servers may have acted during the
    pause.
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

    `within` is the time in seconds that the store has, after contact with the majority was lost, to
    confirm that this server owns the group.
    """
    if contact.lost_since is None or contact.storeless:
        return False
    return now - contact.lost_since >= within and now - confirmed_at > 2 * within


def may_thaw(
    contact: Contact, now: float, within: float, frozen_at: float, confirmed_at: float
) -> bool:
    """Return whether a frozen group may be thawed.

    The store must have confirmed this server's ownership, in answer to a request made after the
    freeze. It must also be certain that the group has not moved since. That is so if the
    confirmation is recent, or if this server has been in contact with a majority ever since.
    """
    if confirmed_at <= frozen_at:
        return False
    in_contact = contact.since is not None and contact.since <= confirmed_at
    return in_contact or now - confirmed_at <= 2 * within
