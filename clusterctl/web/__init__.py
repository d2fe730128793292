"""The HTTP process beside the agent; the agent runs it while the specs have a Listener.

Begin with `server`, which opens the ports and lists what can be served. Each such thing is one file
with a class that has `routes`. This folder may import `reconciler` and the rest of `clusterctl`,
whose views and functions it shares with the commands; no command imports it.
"""
