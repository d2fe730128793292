"""Servers: which are present, which may be unreachable, and which are proven stopped.

Everything else in `decide` rests on this folder; it imports plain data only (records, snapshot).
Begin with `membership`, then `proofs`.
"""
