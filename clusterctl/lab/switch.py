"""Powers a lab server on and off, for its BMC and for `clusterctl lab`.

    python -S -m clusterctl.lab.switch DIRECTORY SERVER on|off|crash|reset

Standard library only. The program must run in the lab's network namespace.
"""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

from clusterctl.lab import plan
from clusterctl.lab.power import Power, crash, locked, note, off, read, stop, write


def on(lab: plan.Plan, node: plan.Node) -> None:
    """Power a server on. Nothing happens if the server is already on, even if it has crashed."""
    directory = lab.node_directory(node.name)
    with locked(directory):
        if not read(directory).on:
            _start_board(lab, node)


def reset(lab: plan.Plan, node: plan.Node) -> None:
    """Restart a server as its reset button would. A server that is powered off stays off."""
    directory = lab.node_directory(node.name)
    with locked(directory):
        if read(directory).on:
            stop(lab, node)
            write(directory, Power(on=False))
            note(directory, "off")
            _start_board(lab, node)


def _start_board(lab: plan.Plan, node: plan.Node) -> None:
    """Fork the process that boots the server, and wait for its init. Needs the power lock."""
    from clusterctl.lab import board

    ready, theirs = os.pipe()
    if os.fork() == 0:
        os.close(ready)
        board.live(lab, node, theirs)
    os.close(theirs)
    with os.fdopen(ready) as answer:
        text = answer.readline().strip()
    if text != "ready":
        raise plan.LabError(f"{node.name} does not boot: {text or 'see its board.log'}")


def press(lab: plan.Plan, node: plan.Node, words: Sequence[str]) -> None:
    """Apply the (parameter, value) pairs from a BMC simulator. Raises `LabError` or `OSError`."""
    for parameter, value in zip(words[::2], words[1::2], strict=False):
        match parameter, value:
            case "power", "1":
                on(lab, node)
            case ("power", _) | ("shutdown", _):
                off(lab, node)
            case "reset", _:
                reset(lab, node)
            case "identify", _:
                (lab.node_directory(node.name) / "identify").write_text(value)
            case _:
                pass  # boot devices and the like: a lab server has only one


def main(arguments: Sequence[str]) -> int:
    directory, name, action = arguments
    try:
        lab = plan.load(Path(directory))
        node = lab.node(name)
        {"on": on, "off": off, "crash": crash, "reset": reset}[action](lab, node)
    except (plan.LabError, OSError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
