"""The web console: HTML pages that use the same records and functions as the commands.

Begin with `app`, which lists the pages. Each page is a module with `ROUTES`, next to its template.
`frame` has the code that all pages share, and `static` has the files for browsers.

This package may import the rest of `clusterctl`. Only the HTTP process imports it, at the first
request for a page.
"""
