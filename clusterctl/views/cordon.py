"""Describes a server that accepts no groups, such as a drained server.

A drain is easily forgotten, so `status`, `doctor` and `why` all mention it, with the command that
ends it.
"""

from clusterctl.views.maintenance import next_for
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Requester
from reconciler.decide.records.maintenance import CLUSTER, drain_end_words


def cordon_words(server: str, records: StoredRecords) -> str:
    """Return a phrase saying why this server accepts no groups; "" if it accepts them."""
    cordon, session = records.cordons.get(server), records.sessions.get(server)
    if cordon is None:
        return ""
    if not cordon.boot_id:
        word = f"is drained and accepts no groups{drain_end_words(cordon)}"
    elif session is not None and session.boot_id != cordon.boot_id:
        return ""  # it was for that boot, and the server has started again since
    elif cordon.requester is Requester.FINAL_ACTION:
        # A restarted agent belongs to the same boot, so it gets no groups either.
        word = "was evacuated and accepts no groups until its next boot"
    elif session is None:
        word = "is shut down"
    else:
        word = "is being shut down and accepts no groups until its next boot"
    why = f": {cordon.why}" if cordon.why else ""
    return f"{word} (by {cordon.who}{why})"


def undrain(server: str, records: StoredRecords) -> str:
    """Return the command that allows the server to run groups again."""
    procedure = records.procedures.get(CLUSTER)
    if procedure is not None and procedure.is_open and server in procedure.boots:
        return next_for(procedure)  # `undrain` would be refused
    cordon = records.cordons.get(server)
    is_shut_down = cordon and cordon.boot_id and cordon.requester is not Requester.FINAL_ACTION
    if is_shut_down and server not in records.sessions:
        return f"switch {server} on"  # this drain ends with its next boot
    return f"clusterctl undrain {server}"
