"""Contains the agent's decision logic, as pure functions.

The functions take an immutable snapshot of the cluster, and return actions with their reasons. They
do no I/O, and use neither a clock nor random numbers.
"""
