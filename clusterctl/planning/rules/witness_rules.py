"""Keeps a machine that joined as a witness from getting groups, and witnesses out of pairs."""

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.rules.rule import Change


def check_witnesses(change: Change) -> None:
    """Raise `Failure` (5) if a witness with a port of its own would become an ordinary server.

    Its machine may run the agents of other clusters, which would take a group's addresses for their
    own leftovers. A pair's server must not become a witness either: it would still fence the only
    server that can run groups.
    """
    new, spare = change.proposal.new.servers, change.records.spare
    for name in spare.servers if spare is not None else ():
        if name in new and new[name].spec.witness and f"Server/{name}" in change.proposal.texts:
            text = f"refused: {name} is a server of a pair, so it cannot be a witness"
            raise Failure(text, ExitCode.REFUSED, "clusterctl cluster pair --off")
    for name, old in sorted(change.proposal.old.servers.items()):
        has_joined_so = old.spec.witness and old.spec.heartbeat_port is not None
        if has_joined_so and name in new and not new[name].spec.witness:
            text = (
                f"refused: {name} joined as a witness; to run groups, it must leave and join again"
            )
            raise Failure(text, ExitCode.REFUSED, f"clusterctl cluster leave {name}")
