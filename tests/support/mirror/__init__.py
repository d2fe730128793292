"""Helpers for tests of mirrored disks."""
