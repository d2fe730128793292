"""Simulated fence devices."""
