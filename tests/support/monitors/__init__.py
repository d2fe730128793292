"""Helpers for tests of monitor types."""
