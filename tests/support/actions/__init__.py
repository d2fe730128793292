"""Helpers for tests of maintenance and operations."""
