"""Determines which servers are present, which are suspected, and which are proven stopped.

All other parts of `decide` depend on this package. It imports only plain data (records and the
snapshot). Start reading at `membership`, then `proofs`.
"""
