"""The paths under which disks without a file system appear on the server that runs their group."""

DEVICES = "/run/clusterctl-devices"


def device_path(resource: str, volume: str = "") -> str:
    """Return the path of a disk, or of one of its volumes."""
    return f"{DEVICES}/{resource}/{volume}".rstrip("/")
