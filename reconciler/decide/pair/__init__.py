"""Decides which of two servers may run the spare vote, also while the store has no quorum.

`protocol.py` has the rules. docs/internals/pair.md has the argument for them.
"""
