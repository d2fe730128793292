"""`python -m tests.system.guests.own_engine serve|follow SETTINGS…`: starts engines inside a guest.

Each argument after the role is the path of a settings file. The engines outlive this program. Those
that serve are in sync when it ends, and have a new file system mounted.
"""

import sys
from pathlib import Path

from reconciler.mirror.settings import Settings
from tests.support.mirror import pair


def main(role: str, *files: str) -> None:
    pair.DEADLINE_S = 180.0  # the processor may be emulated
    for file in files:
        side = pair.Side(Settings.load(Path(file)), pair.Cluster())
        side.start()
        if role == "serve":
            side.promote()
            side.wait(stage="both")
            side.attach(make=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
