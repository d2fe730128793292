"""All access to shared block devices: inspection, reservations and SCSI commands.

This runs in separate processes (`python -S -m reconciler.disks`), because a process that waits for
a dead disk can neither be ended nor answer. Standard library only. The agent uses it through
`adapters.linux.disks`, the probes of monitors through `reconciler.probe`.
"""
