"""Decides whether a change of the specs may be stored, whichever way it arrives.

`table.py` lists the rules. `proposals.py` builds a change and runs those that need only the specs;
`verdict.py` runs those that need the cluster.
"""
