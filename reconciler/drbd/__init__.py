"""DRBD as a mirror engine: translates its states, and decides when it needs the store's approval.

Pure: text and state in, text and questions out. `adapters.linux.drbd` runs the programs. Standard
library only. Versions 8.4 and 9.
"""

PROGRAMS = ("drbdadm", "drbdsetup", "drbdmeta")
