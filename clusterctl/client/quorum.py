"""Explains a store without a quorum: which members are missing, and what that means."""

from collections.abc import Sequence

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.ports.store import MemberHealth

ON_THE_SURVIVOR = (
    "if one server of a pair is down, run `status` and `fence` as root on the surviving server"
)


class QuorumLost(Failure):
    """The error raised when an etcd member reports that it has no leader."""

    def __init__(self, members: Sequence[MemberHealth]) -> None:
        here = [member.server for member in members if member.reachable]
        away = [member.server for member in members if not member.reachable]
        text = "the cluster's store has no leader, so it has no quorum"
        command = "on each server: systemctl status clusterctl-etcd; check the network"
        if here and away:
            text += f" (reachable: {', '.join(here)}; unreachable: {', '.join(away)})"
            command = f"on {' or '.join(away)}: systemctl start clusterctl-etcd"
        text += ". Nothing starts or moves now"
        if len(members) == 2:
            command += f"; {ON_THE_SURVIVOR}"
        else:
            text += (
                ". Groups with onStoreLoss: keep continue to run while their server receives "
                "heartbeats from most other servers"
            )
        super().__init__(text, ExitCode.UNREACHABLE, command)
