"""Finds the newest stored state of a resource's files, under whatever name it was published.

Without this, a renamed resource would publish the outdated files of the server that starts it.
"""

import math
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import reduce

from reconciler.config_sync.archive import ArchiveError, ConfigArchive
from reconciler.config_sync.manifest import History, Manifest, Selection, is_covered
from reconciler.config_sync.merge import overlay


@dataclass(frozen=True, slots=True)
class Sources:
    """The archives that hold a resource's files.

    `own` is the resource's own archive. `archives` lists all that hold the files, oldest first.
    """

    own: ConfigArchive
    archives: tuple[ConfigArchive, ...]

    async def newest(self) -> Manifest:
        return reduce(overlay, [await one.newest() for one in self.archives])

    async def stored(self) -> frozenset[str]:
        """Return the digests in this resource's archive and in newer archives of its files.

        Older archives are ignored, because this resource may never have seen their content.
        """
        current = self.archives[self.archives.index(self.own) :]
        return frozenset().union(*[await one.stored() for one in current])

    async def history(self) -> History:
        """Return the manifest of each version with the time when it was replaced, oldest first.

        If version 1 is still stored, an empty manifest represents the time before it.
        """
        found: list[tuple[Manifest, float]] = []
        versions = [(one, version) for one in self.archives for version in one.head.versions]
        versions.sort(key=lambda pair: pair[1].wall)
        walls = [*(version.wall for _, version in versions), math.inf]
        if versions and versions[0][1].number == 1:
            found.append((Manifest(), walls[0]))
        for (one, version), end in zip(versions, walls[1:], strict=True):
            with suppress(ArchiveError):  # a damaged old version must not stop a start
                found.append((await one.manifest(version), end))
        return found

    async def contents(self, digests: Iterable[str]) -> dict[str, bytes]:
        wanted = set(digests)
        found: dict[str, bytes] = {}
        for one in reversed(self.archives):
            found |= await one.contents((wanted - found.keys()) & (await one.newest()).digests)
        return found


async def find_sources(
    own: ConfigArchive,
    selections: tuple[Selection, ...],
    seen_here: Collection[str],
    servers: Collection[str],
) -> Sources:
    """Find the archives that hold the resource's files, also under an earlier resource name.

    `seen_here` are the resources that have synchronised files on this server before. `servers` are
    those that may run the group.
    """
    if own.head.pending:
        return Sources(own, (own,))
    found = []
    # Listing the store reads all contents, which is too slow for every failover.
    for other in await own.others(seen_here if own.head.versions else None):
        with suppress(ArchiveError):  # another resource's damage must not keep this group down
            await other.refresh()
            authors = [one.author for one in other.head.versions if not one.restored]
            if not authors or authors[-1] not in servers:
                continue  # the same path on other servers holds other files
            if any(is_covered(entry, selections) for entry in (await other.newest()).entries):
                found.append(other)
    return Sources(own, tuple(sorted((*found, own), key=lambda one: one.published_at)))
