"""The pages that log in and out, and the settings: own account, users, tokens and audit.

Begin with `login`. The rules are in `clusterctl.access`; these pages only call them.
"""
