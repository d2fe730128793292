"""Runs commands against a fake cluster."""
