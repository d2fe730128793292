"""Refuses changes that would let other servers take over from a server in `agent hold`.

Such a server keeps its groups running while it is disconnected. It does not learn of the change,
so a group could run twice until the hold ends.
"""

import time

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.rules.rule import Change
from reconciler.decide.local.confirmation import is_exposed
from specs.spec_set import SpecSet


def refuse_exposing_held_groups(change: Change) -> None:
    """Raise `Failure` (5) if the change would allow a takeover from a server in `agent hold`.

    That is the case if one of its groups gets the proof `none` or a fence device.
    """
    old, new = change.proposal.old, change.proposal.new
    for group, ownership in sorted(change.records.groups.items()):
        hold = change.records.holds.get(ownership.owner or "")
        if hold is None or hold.until_wall <= time.time():
            continue
        if not _is_exposed(old, group, hold.server) and _is_exposed(new, group, hold.server):
            text = f"refused: group/{group} could run twice while {hold.server} is in `agent hold`"
            release = f"clusterctl agent release --server {hold.server}"
            raise Failure(text, ExitCode.REFUSED, release)


def _is_exposed(specs: SpecSet, group: str, server: str) -> bool:
    known, owner = specs.groups.get(group), specs.servers.get(server)
    return known is not None and owner is not None and is_exposed(known.spec, owner.spec)
