"""`validate`: an alias of `check`, under the name that other tools use."""

from clusterctl.cli.commands.check import command

__all__ = ["command"]
