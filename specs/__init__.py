"""Defines the specs that users write: their kinds, their loader and their checks.

This package does no I/O except for reading and parsing spec text.
"""
