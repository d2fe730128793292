"""The code that all pages share: layout, macros, static files and live updates.

Begin with `render`. `live` builds a self-updating page from a function and a template. Nothing here
imports a page.
"""
