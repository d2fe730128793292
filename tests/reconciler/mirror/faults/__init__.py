"""Real faults on two real engines, chosen by a seed: killed, cut off, stopped, out of space.

Afterwards, every acknowledged write must still be there. Run by `make mirror-faults`.
"""
