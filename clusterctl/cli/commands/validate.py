"""`validate`: the name that other tools have for `check`."""

from clusterctl.cli.commands.check import command

__all__ = ["command"]
