"""Tracks which servers have the current data of mirrored and hybrid disks.

Only those servers may run the disk's group. This package imports `servers`. Start reading at
`eligibility`.
"""
