"""Decides, on the coordinator, which server may run each group and at which epoch.

This package imports `servers` and `mirrors`. Start reading at `plan`, which selects the rule for a
group's situation. `grant` chooses a server, and `retry` decides when a failed group is retried.
"""
