"""`validate`: the name that other tools have for `check`."""

from clusterctl.commands.check import command

__all__ = ["command"]
