"""Formats text for a terminal: colours, columns and tables. It contains no cluster logic."""
