"""Reaches a fence device from this machine, for `clusterctl fence` and the wizard."""

from typing import TYPE_CHECKING, Any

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
    """Return the device of a fence level. Raises `FenceError` if its type is not installed here."""
    from pydantic import ValidationError

    from reconciler.plugin import FenceType
    from reconciler.ports.power import FenceError

    model = types.fence_model(str(level.get("type")))
    try:
        made = model.model_validate(level) if model else None
    except ValidationError as error:
        raise FenceError(str(error)) from None
    if not isinstance(made, FenceType):
        raise FenceError("this type is not installed here")
    return made.device(clock)
