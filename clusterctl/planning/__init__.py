"""Plans a change of the specs, applies it, and tracks its rollout.

Nothing here prints, prompts or imports a command, so every front end can use this package. The
command line uses it in `clusterctl.cli.apply_dialog`. Begin with `plan.py`, then read `apply.py`.
"""
