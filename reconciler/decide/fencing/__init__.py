"""Fencing: which server to power off, who does it, and what the device's response proves.

Imports `servers` and `ownership`. Begin with `plan`; `execution` runs on the server that sends the
command.
"""
