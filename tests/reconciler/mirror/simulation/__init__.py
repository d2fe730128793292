"""The mirror's own simulator, with the real roles and metadata.

Two sides, a coordinator and their streams run in one process, with one random number generator and
without real time.
"""
