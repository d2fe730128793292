"""The coordinator's part of maintenance: it ends pauses and drains on time, takes groups back, and
walks updates, reboots and shutdowns.

These rules move no group themselves: they drain servers and request operations, as an operator
would. They may import every other folder of `decide`. Begin with `plan`. What a pause withholds is
in `servers.pause`.
"""
