"""A cluster in memory behind the HTTP API."""
