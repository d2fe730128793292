"""Helpers for tests of `clusterctl create`."""
