"""Decides what this server does with its own groups, and when it resets itself.

This package may import all other subpackages of `decide`. Start reading at `rights`, which must
permit every start of a group.
"""
