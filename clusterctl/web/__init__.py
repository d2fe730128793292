"""The HTTP process, which the agent starts to serve Listeners and its Unix socket.

Begin with `server`, which opens the ports and lists the available endpoints. Each endpoint is one
file with a class that has `routes`. `on_demand` loads the API and the console.

This package may import `reconciler` and the rest of `clusterctl`. No command imports it.
"""
