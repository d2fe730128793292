"""Syncs the cluster's specs from a folder or a git branch (docs/guides/gitops.md).

Begin with `syncer.py`, the main loop. `folder.py` and `branch.py` read the files, and `origin.py`
has their common code. `plan.py` decides, without I/O, what is applied and what needs confirmation.
`control.py` has the operator's commands: suspend, confirm and override. These modules may import
the rest of `clusterctl` except its commands.
"""
