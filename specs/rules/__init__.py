"""Checks that concern several objects. `check.py` runs all of them."""
