"""Probes for simple network protocols, which run on the probe process's own event loop.

They import the standard library and `reconciler.probe` only. Begin with `connection.py`, which
connects, secures and bounds each conversation; `tcp.py` is the shortest one.
"""
