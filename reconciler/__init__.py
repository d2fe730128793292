"""The agent of one server: decides from a snapshot, drives the machine, keeps it there."""

__version__ = "0.3.0.dev0"
