"""Stand-ins for the ports of the agent's loops."""
