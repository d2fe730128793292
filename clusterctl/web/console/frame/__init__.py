"""What all pages share: layout, macros, files for browsers, and live updates.

Begin with `render`; `live` makes of a function and a template a page that follows the cluster.
Nothing here imports a page.
"""
