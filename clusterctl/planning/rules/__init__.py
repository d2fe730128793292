"""Decides whether a change of the specs may be stored. All front ends use these rules.

`table.py` lists the rules. `proposals.py` builds a change and runs the rules that need only the
specs. `verdict.py` runs the rules that need the cluster.
"""
