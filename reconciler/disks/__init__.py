"""Inspects shared block devices, manages their reservations and sends SCSI commands.

This code runs in separate processes (`python -S -m reconciler.disks`), because a process that waits
for a dead disk cannot be killed and cannot respond. It uses the standard library only. The agent
calls it through `adapters.linux.disks`, and monitors call it through `reconciler.probe`.
"""
