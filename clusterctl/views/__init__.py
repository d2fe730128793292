"""Turns stored records into views for display. This package makes no decisions.

Begin with `group`; `stored` reads the records that all views are made of.
"""
