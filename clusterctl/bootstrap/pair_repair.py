"""The part of `store repair` that concerns a pair's spare member, whose copies may be full too."""

from typing import TYPE_CHECKING

from clusterctl.bootstrap import etcd_member, leaving, pair_remains, pair_requests
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.host.layout import BootstrapError, Layout
from clusterctl.views.stored import StoredRecords
from reconciler.adapters.linux.spare_process import SpareProcess
from reconciler.spare import urls_of

if TYPE_CHECKING:
    from clusterctl.client.connection import Connection


def running_spare(layout: Layout, records: StoredRecords) -> str:
    """Return the URL of the spare if it runs here, else "". Raises `Failure` if it runs elsewhere.

    A full store cannot record who holds the vote, so the local process is asked first.
    """
    if records.spare is None or not records.spare.member:
        return ""
    if SpareProcess(pair_remains.spare_paths(layout)).is_running():
        try:
            return urls_of(etcd_member.read_config(layout))[0]
        except BootstrapError as error:
            raise Failure(str(error), ExitCode.FAILED) from error
    for name, vote in records.pair.items():
        if vote.awake and vote.member == records.spare.member:
            text = f"refused: the spare member runs on {name}, and can be repaired only there"
            raise Failure(text, ExitCode.REFUSED, f"on {name}: clusterctl store repair")
    return ""


async def renew_spare(connection: "Connection", tell: pair_requests.Tell) -> None:
    """Replace the spare, because a sleeping copy that is full would raise the alarm on waking."""
    try:
        async with leaving.pair_change(connection) as change:
            await pair_requests.until_done(change.renew, pair_requests.WAIT_S, tell)
    except Failure as failure:
        text = f"the store was repaired, but its spare member may still be full ({failure.message})"
        again = "clusterctl cluster pair --off; then clusterctl cluster pair"
        raise Failure(text, failure.code, again) from failure
    tell("the spare member is being replaced; `clusterctl status` shows when that is done")
