"""Resources that run on every server of their group, and the roles of their instances."""
