"""Leads from an empty cluster to a tested failover in seven steps
(docs/guides/console-configure.md).

The wizard fills the same draft as `clusterctl.web.console.configure`, and uses its editor and its
review. Begin with `routes.py`. Each step has a template, and a function for its values.
"""
