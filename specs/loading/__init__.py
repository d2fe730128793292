"""Reads YAML text into objects, and keeps the position of each value. Begin with `load.py`."""
