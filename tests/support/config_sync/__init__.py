"""Helpers for tests of synchronised files."""
