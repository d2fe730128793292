"""Makes `clusterctl status` quick on a server, where it is typed most and polled by monitoring.

Nearly all the time of a fresh command goes into imports. `service` has made them once, and runs the
ordinary command for whoever asks through its Unix socket; it remembers nothing of the cluster. It
is not a part of the agent, whose real-time loop must not work for readers. Begin with `client`,
which may import only the standard library and `reconciler.json_lines`.
"""
