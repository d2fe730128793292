"""Sample specs and loaders."""
