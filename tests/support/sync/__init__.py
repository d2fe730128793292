"""Helpers for tests of spec synchronisation."""
