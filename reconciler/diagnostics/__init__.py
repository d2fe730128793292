"""Reads this server's local data for `clusterctl logs`, `top`, `replay` and the console.

The agent runs this as a process of its own for each request, so that no amount of output delays a
failover. Begin with `__main__.py`. Standard library only.
"""
