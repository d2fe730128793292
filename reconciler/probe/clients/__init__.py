"""Checks that need a blocking client library: databases, DNS and FTP.

They run only in a worker of the probe process (`probe.workers`), one thread for each check, and are
the only part of `reconciler.probe` that may import other packages. Each module has a function
`check(attempt)`. Begin with `__main__.py`, then `attempt.py` and `sql.py`.
"""
