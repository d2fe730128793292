"""Groups the warnings caused by one absent server, so that a page shows them in one row. Pure."""

from collections.abc import Iterable, Sequence

from clusterctl.views.health import Attention, Health, Severity
from clusterctl.views.maintenance import procedure_words
from clusterctl.views.mirror import MirrorView
from reconciler.decide.records.maintenance import CLUSTER, ProcedureKind


def consequences_of(
    alarms: Sequence[Attention], health: Health, mirrors: Iterable[MirrorView]
) -> dict[Attention, list[Attention]]:
    """Map each root cause to the warnings that follow from it.

    A critical alarm is never listed as a consequence.
    """
    procedure = health.records.procedures.get(CLUSTER)
    planned = {procedure.server: procedure_words(procedure)} if procedure else {}
    if procedure and procedure.kind is ProcedureKind.CLUSTER_SHUTDOWN:
        planned = dict.fromkeys(procedure.servers, procedure_words(procedure))
    silent = [member.server for member in health.members if not member.reachable]
    sides = {f"resource/{one.name}": [side.server for side in one.sides] for one in mirrors}
    left = [item for item in alarms if item.severity is Severity.WARNING]
    found: dict[Attention, list[Attention]] = {}
    for server in health.servers:
        causes = [item for item in (*found, *left) if item.text == planned.get(server.name)]
        if not causes and server.state == "online":
            continue
        related = causes + [i for i in left if i.subject == f"server/{server.name}"]
        if not related:
            continue
        related += [i for i in left if i.subject == "store" and silent == [server.name]]
        related += [i for i in left if i.is_aftermath and server.name in sides.get(i.subject, ())]
        cause, *others = dict.fromkeys(related)
        found.setdefault(cause, []).extend(others)
        left = [item for item in left if item not in related]
    return found
