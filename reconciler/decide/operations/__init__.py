"""Processes operations, which are one-time requests such as move, stop, fence or drain.

This package imports the packages for all possible targets of an operation. Start reading at `plan`.
"""
