"""Builds the support archive that `clusterctl report` writes.

`collect` gathers data from the store and the servers, `redact` removes the secrets, and `archive`
packs the result. This package may import `reconciler` and the rest of `clusterctl`.
"""
