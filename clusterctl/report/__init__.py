"""The archive for support that `clusterctl report` writes.

`collect` gathers what the store and the servers have, `redact` takes the secrets out, and `archive`
writes the rest. This folder may import `reconciler` and the rest of `clusterctl`.
"""
