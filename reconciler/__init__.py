"""The agent of one server: makes decisions from a snapshot, and applies them to the server."""

__version__ = "0.3.0"
