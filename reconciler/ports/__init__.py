"""The interfaces between the loops and the system, implemented by adapters and the simulator."""
