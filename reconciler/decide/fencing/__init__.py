"""Decides which server to fence, which server fences it, and whether the fence succeeded.

This package imports `servers` and `ownership`. Start reading at `plan`. The module `execution` runs
on the server that sends the power-off command.
"""
