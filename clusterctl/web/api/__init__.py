"""The HTTP API, and the code that it shares with the web console.

Begin with `gate`, which checks every request and creates its context (`visit`). `endpoints` lists
the API requests. `live` watches the cluster state. `actions` and `applying` change the cluster, and
`once` makes those changes idempotent.
"""
