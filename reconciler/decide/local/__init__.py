"""Local decisions: what this server does with its own groups, and when it resets itself.

Imports all folders but `decide` itself. Begin with `rights`: nothing starts without its permission.
"""
