"""Starts and controls labs."""
