"""Reads the command blocks of the manual."""
