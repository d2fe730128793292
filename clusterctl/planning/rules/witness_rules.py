"""Keeps a machine that joined as a witness from being given groups."""

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.rules.rule import Change


def check_witnesses(change: Change) -> None:
    """Raise `Failure` (5) if a witness with a port of its own would become an ordinary server.

    Its machine may run the agents of other clusters, which would take a group's addresses for their
    own leftovers.
    """
    new = change.proposal.new.servers
    for name, old in sorted(change.proposal.old.servers.items()):
        has_joined_so = old.spec.witness and old.spec.heartbeat_port is not None
        if has_joined_so and name in new and not new[name].spec.witness:
            text = (
                f"refused: {name} joined as a witness; to run groups, it must leave and join again"
            )
            raise Failure(text, ExitCode.REFUSED, f"clusterctl cluster leave {name}")
