"""Links the primary group of a hybrid disk to the derived group that runs its secondary.

This is plain data; `mirrors.hybrid` has the rules.
"""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Pairing:
    """Links a hybrid disk's main group and its derived standby group to each other.

    Each of the two groups has one `Pairing`. `follows` is true for the standby group. `sites` maps
    the names of both server groups to their servers.
    """

    partner: str
    follows: bool
    sites: Mapping[str, tuple[str, ...]]

    def site_of(self, server: str | None) -> str | None:
        """Return the server group that contains this server."""
        return next((name for name, found in self.sites.items() if server in found), None)
