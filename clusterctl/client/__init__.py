"""Connects to the store of a cluster, and defines the errors and object names of all front ends."""
