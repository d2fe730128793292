"""Programs that run inside a lab: the client, its protocols, and a small stand-in service."""
