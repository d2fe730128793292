"""The pages for login, logout, the caller's account, users, tokens and the audit log.

Begin with `login`. The rules are in `clusterctl.access`; these pages only call them.
"""
