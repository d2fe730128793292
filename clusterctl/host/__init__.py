"""Describes the local server's files: their paths, and the settings from `cluster init`."""
