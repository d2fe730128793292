"""Supports DRBD 8.4 and 9 as a mirror engine.

This package translates DRBD's states, and decides when DRBD needs the store's approval to continue.
Its functions are pure, and use the standard library only. `adapters.linux.drbd` runs the DRBD
programs.
"""

PROGRAMS = ("drbdadm", "drbdsetup", "drbdmeta")
