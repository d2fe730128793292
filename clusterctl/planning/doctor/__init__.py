"""Checks whether the next failover would work."""
