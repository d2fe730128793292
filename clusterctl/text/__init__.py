"""Formats text for a terminal: colours, columns and tables. Knows no cluster."""
