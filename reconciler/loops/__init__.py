"""Contains the agent's async loops, which observe the cluster, call `decide`, and act on it."""
