"""Helpers for fault tests on labs."""
