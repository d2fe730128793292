"""The console: HTML pages that show the same records and call the same functions as the commands.

Begin with `app`, which lists the pages. A page is one module with `ROUTES`, and its template beside
it; `frame` has what all pages share, `static` what browsers load. This folder may import the rest
of `clusterctl`. Only the HTTP process imports it, when somebody first asks for a page.
"""
