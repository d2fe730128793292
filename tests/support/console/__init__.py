"""Helpers for tests of the console's pages."""
