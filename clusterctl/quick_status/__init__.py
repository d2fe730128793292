"""Speeds up `clusterctl status` on servers, where it is run most often and polled by monitoring.

A new process spends nearly all its time on imports. `service` imports the modules once, and then
runs the ordinary command for each request on its Unix socket. It caches no cluster state. It is
separate from the agent, so that status queries cannot delay the agent's real-time loop.

The entry point is `client`, which may import only the standard library and `reconciler.json_lines`.
"""
