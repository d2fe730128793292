"""Keeps `specs.yaml_text.Path` importable for types written for 0.1.0 and 0.2.0."""

from specs.loading.yaml_text import Path

__all__ = ["Path"]
