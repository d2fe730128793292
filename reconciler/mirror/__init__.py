"""The engine of mirrored disks: one process for each mirror, on both of its servers.

The stack is: a file system, on a loop device, on a file that this process exports (`fuse`). The
process writes each block to its own disk and sends it to its peer over one ordered stream.
`primary` and `secondary` decide when a request may be acknowledged; they do I/O only through ports.
`decide` holds the stateless rules. Standard library only.
"""
