"""The simulator: real loops in virtual time."""
