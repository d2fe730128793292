"""The agent's async loops: they observe, call `decide`, and act, all through ports."""
