"""Helpers for tests of the heartbeat daemon."""
