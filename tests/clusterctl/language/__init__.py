"""Tests of the languages, and `make translations`, which keeps their catalogues complete.

`extract` finds the texts in the source, `catalogues` compares the PO files with them.
"""
