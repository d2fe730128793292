"""A host in memory, and drivers of resource types."""
