"""Helpers for tests against real network services."""
