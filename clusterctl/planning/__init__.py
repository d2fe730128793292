"""Plans a change of the specs, applies it, and tracks its rollout.

Nothing here prints or asks, and nothing imports a command, so every front end can use it; the
command line does so in `clusterctl.cli.apply_dialog`. Begin with `plan.py`, then read `apply.py`.
"""
