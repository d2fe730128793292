"""The setup wizard: seven steps from an empty cluster to a tested failover.

See docs/guides/console-configure.md. The wizard uses the draft, editor and review of
`clusterctl.web.console.configure`. Begin with `routes.py`. Each step has a template, and a function
that returns the template's variables.
"""
