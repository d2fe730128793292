"""The replication engine of mirrored disks. Each mirror has one process on each of its servers.

The file system is on a loop device, which is backed by a file that the engine exports (`fuse`). The
engine writes each block to its own disk, and sends it to its peer over one ordered stream.
`primary` and `secondary` decide when a request may be acknowledged, and do I/O only through ports.
`decide` holds the stateless rules. Standard library only.
"""
