"""Maintenance: the coordinator ends pauses and drains, moves groups back, and runs procedures.

A procedure is an update, a reboot or a shutdown. These rules move no group themselves: they drain
servers and request operations, as an operator would. They may import every other folder of
`decide`. Begin with `plan`. What a pause withholds is in `servers.pause`.
"""
