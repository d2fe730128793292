"""The HTTP API, and what it shares with the pages of the console.

Begin with `gate`, which every request passes and which gives it a `visit`. `endpoints` lists the
API; `live` follows the cluster; `actions` and `applying` change it, exactly `once`.
"""
