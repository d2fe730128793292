"""Helpers for tests of the Debian package."""
