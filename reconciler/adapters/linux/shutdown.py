"""Shuts this server down gracefully at an operator's request."""

from pathlib import Path

from reconciler.adapters.linux.command import failed, run
from reconciler.ports.host import HostError
from reconciler.ports.machine import Machine, ResetRefused

TIMEOUT_S = 120.0
_SYSTEMD = Path("/run/systemd/system")


async def shut_down(machine: Machine, reboot: bool) -> None:
    """Ask systemd to shut down. Without systemd, flush all data and stop the machine directly.

    Raises `HostError`.
    """
    has_systemd = _SYSTEMD.is_dir()  # noqa: ASYNC240 - /run is in memory
    command = ("systemctl", "reboot" if reboot else "poweroff") if has_systemd else ("sync",)
    code, output = await run(command, TIMEOUT_S)
    if code > 0:  # the shutdown itself may end it by a signal
        raise failed(f"{' '.join(command)} exited with code {code}", output)
    if has_systemd:
        return
    try:
        await (machine.reset if reboot else machine.power_off)("an operator requested the shutdown")
    except ResetRefused as error:
        raise HostError(str(error)) from error
