"""The HTTP process beside the agent, which runs it for Listeners and for its Unix socket.

Begin with `server`, which opens the ports and lists what can be served. Each such thing is one file
with a class that has `routes`; the API and the console come through `on_demand`.
This folder may import `reconciler` and the rest of `clusterctl`,
whose views and functions it shares with the commands; no command imports it.
"""
