"""Shows the progress of a mirror while it is copied or compared."""

from collections.abc import AsyncGenerator, Callable

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.render.progress import ProgressLine
from clusterctl.views.cluster_state import ClusterState, follow
from clusterctl.views.mirror import MirrorState, MirrorView
from clusterctl.views.mirrors import KINDS, view_of
from specs.loading.load import TypeCatalogue

Judge = Callable[[MirrorView], bool]
"""A callback that returns whether the mirror has reached the awaited state.

It raises `Failure` if the mirror can no longer reach that state.
"""


async def follow_mirror(
    connection: Connection, types: TypeCatalogue, name: str, judge: Judge, line: ProgressLine
) -> MirrorView:
    """Show the mirror's progress until the callback `judge` returns True. There is no timeout."""
    states: AsyncGenerator[ClusterState, None] = follow(connection, KINDS, types)
    try:
        async for cluster in states:
            view = view_of(cluster, name)
            shown = view.check or view.progress
            if shown is not None:
                line.show("compare" if view.check else "copy", shown)
            if judge(view):
                return view
    finally:
        line.end()
        await states.aclose()
    raise AssertionError("the watch of the cluster state ended unexpectedly")


def in_sync(view: MirrorView) -> bool:
    """Return whether both copies have all data.

    Raises `Failure` (exit 6) if an operator must act.
    """
    if view.state is MirrorState.SPLIT_BRAIN:
        raise Failure(f"failed: {'; '.join(view.reasons)}", ExitCode.FAILED, view.next_command)
    if view.state in (MirrorState.STOPPED, MirrorState.NEW):
        raise Failure(
            f"mirror {view.name} no longer has a primary", ExitCode.FAILED, view.next_command
        )
    return view.state is MirrorState.IN_SYNC
