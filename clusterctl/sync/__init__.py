"""Syncs the cluster's specs from a folder or a git branch (docs/guides/gitops.md).

Begin with `syncer.py`, the loop. `folder.py` and `branch.py` are the two origins of files, and
`origin.py` what they share. `plan.py` decides, without I/O, what is applied and what needs a yes.
`control.py` is the side of people: suspend, confirm, override. These modules may import the rest of
`clusterctl` except its commands.
"""
