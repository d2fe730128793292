"""Operations: one-time requests (move, stop, fence, drain), and how each one ends.

Imports everything that an operation can be about. Begin with `plan`.
"""
