"""Faults that were seen in real use, each reproduced on a lab."""
