"""Determines the version of a file: that of its Debian package, or else a digest."""

import hashlib
import os

MAX_BYTES = 64 << 20
_DPKG = "/var/lib/dpkg"


def version(file: str) -> str:
    """Return a short version text for a file, which is the same on servers with the same file."""
    real = os.path.realpath(file)
    return _of_package(real) or _digest(real)


def _of_package(file: str) -> str:
    """Return package and version, such as "nginx 1.22.1-9", or "" if no package has the file."""
    # A package lists /bin/sh, which is /usr/bin/sh today.
    other = file.removeprefix("/usr") if file.startswith("/usr/") else f"/usr{file}"
    wanted = tuple(f"\n{each}\n".encode() for each in (file, other))
    try:
        lists = [entry for entry in os.scandir(f"{_DPKG}/info") if entry.name.endswith(".list")]
    except OSError:
        return ""
    for entry in lists:
        data = _read(entry.path)
        if any(each in data for each in wanted):
            package = entry.name.removesuffix(".list").partition(":")[0]
            return f"{package} {_installed(package)}".strip()
    return ""


def _installed(package: str) -> str:
    """Return the package's version from dpkg's status file."""
    _, _, rest = _read(f"{_DPKG}/status").partition(f"\nPackage: {package}\n".encode())
    for line in rest.partition(b"\n\n")[0].splitlines():
        if line.startswith(b"Version: "):
            return line.removeprefix(b"Version: ").decode()
    return ""


def _read(path: str) -> bytes:
    """Return a file's content with a newline added at each end, or b"" if it cannot be read."""
    try:
        with open(path, "rb") as opened:
            return b"\n" + opened.read() + b"\n"
    except OSError:
        return b""


def _digest(file: str) -> str:
    try:
        with open(file, "rb") as opened:
            size = os.fstat(opened.fileno()).st_size
            if size > MAX_BYTES:
                return f"{size} bytes"
            return f"sha256 {hashlib.file_digest(opened, 'sha256').hexdigest()[:12]}"
    except OSError:
        return ""
