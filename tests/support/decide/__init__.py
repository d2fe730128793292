"""Builders of snapshots for decision tests."""
