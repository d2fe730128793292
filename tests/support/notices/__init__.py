"""Helpers for tests of notifications."""
