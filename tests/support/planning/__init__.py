"""Specs and clusters for tests of plans."""
