"""Ends expired pauses and drains, moves groups back, and runs updates, reboots and shutdowns.

The coordinator applies these rules. They move no group directly: they drain servers and request
operations, as an operator would.

This package may import every other subpackage of `decide`. Start reading at `plan`. `servers.pause`
defines which actions a pause suspends.
"""
