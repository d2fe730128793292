"""Operates fence devices from this machine, and checks whether `fence confirm` is allowed."""

from typing import TYPE_CHECKING, Any

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.server import server_view
from clusterctl.views.stored import StoredRecords
from reconciler.decide.servers.membership import any_boot
from reconciler.decide.servers.released import awaits_surveys, last_boots
from reconciler.ports.clock import Clock

if TYPE_CHECKING:
    from reconciler.ports.power import FenceDevice
    from specs.loading.load import TypeCatalogue


async def check_level(
    types: "TypeCatalogue", clock: Clock, server: str, number: int, level: dict[str, Any]
) -> dict[str, Any]:
    from reconciler.ports.power import FenceError

    shown: dict[str, Any] = {"server": server, "level": number, "type": str(level.get("type"))}
    try:
        result = await device_of(types, clock, level).self_test()
    except (FenceError, OSError) as error:
        return {**shown, "ok": False, "detail": " ".join(str(error).split())}
    return {
        **shown,
        "ok": result.ok,
        "detail": result.detail,
        "guid": result.guid,
        "power": str(result.power) if result.power else None,
        "durationMs": result.duration_ms,
    }


def device_of(types: "TypeCatalogue", clock: Clock, level: dict[str, Any]) -> "FenceDevice":
    """Return the device of one fencing level. Raises `FenceError` if its type is not installed
    here."""
    from pydantic import ValidationError

    from reconciler.plugin import FenceType
    from reconciler.ports.power import FenceError

    model = types.fence_model(str(level.get("type")))
    try:
        made = model.model_validate(level) if model else None
    except ValidationError as error:
        raise FenceError(str(error)) from None
    if not isinstance(made, FenceType):
        raise FenceError("this type of fence device is not installed on this machine")
    return made.device(clock)


def refuse_while_fencing(cluster: ClusterState, server: str) -> None:
    if running := cluster.server(server).fence_in_progress:
        text = f"refused: {server} is being fenced right now ({running})"
        raise Failure(text, ExitCode.REFUSED, "clusterctl fence status")


async def switch_on(
    types: "TypeCatalogue", clock: Clock, cluster: ClusterState, server: str
) -> str:
    """Power the server on through the first fence level that works, and return a message.

    If all levels fail, raise `Failure` with the error of each.
    """
    from reconciler.ports.power import FenceError

    refuse_while_fencing(cluster, server)
    fencing = cluster.specs.servers[server].spec.fencing if cluster.specs else None
    said = []
    for level in fencing.levels if fencing else ():
        try:
            await device_of(types, clock, level).power_on()
        except (FenceError, OSError) as error:
            said.append(f"{level.get('type')}: {clean(' '.join(str(error).split()))}")
            continue
        return f"{server} is powered on ({level.get('type')})"
    why = "; ".join(said) or "the server has no fence device in its spec"
    raise Failure(f"{server} could not be powered on: {why}", ExitCode.DIFFERENT)


def boot_to_confirm(server: str, records: StoredRecords) -> str:
    """Return the boot id that a manual fence confirmation applies to.

    Raises `Failure` (5) while the server is still known to be alive.
    """
    view = server_view(server, records)
    look = f"clusterctl describe server/{server}"
    if server in records.sessions:
        text = (
            f"refused: {server} still has a store session. If its power is gone, the session ends"
            " by itself after timing.sessionTTL: try again then"
        )
        raise Failure(text, ExitCode.REFUSED, look)
    if view.heard_by:
        text = f"refused: {', '.join(view.heard_by)} still receives heartbeats from {server}"
        raise Failure(text, ExitCode.REFUSED, look)
    owned = [own for own in records.groups.values() if own.owner == server and own.boot_id]
    newest = max(owned, key=lambda own: own.since_wall, default=None)
    boot_id = newest.boot_id if newest else _last_boot(server, records, view.boot_id)
    life = records.store_life
    if life is not None and server in life.doubted:
        boot_id = any_boot(life.generation)
    if not boot_id:
        text = f"refused: {server} has no recorded boot, so no confirmation is needed"
        raise Failure(text, ExitCode.REFUSED, look)
    return boot_id


def _last_boot(server: str, records: StoredRecords, in_status: str) -> str:
    """Return the last boot of a server that owns nothing, as the coordinator knows it."""
    attributes, life = records.attributes.get(server), records.store_life
    is_kept = attributes is not None and in_status in attributes.kept.values()
    is_unchecked = attributes is not None and attributes.is_unchecked
    is_unchecked |= any(one.awaits_first_primary for one in records.attributes.values())
    if is_kept or not (is_unchecked or any(map(awaits_surveys, records.groups.values()))):
        return in_status
    last = last_boots(records.identities.get(server), records.server_readiness.get(server))
    return next(iter(last), any_boot(life.generation if life else 0))
