"""Generates the resource file of one mirror in /etc/drbd.d. Called by `adapters.linux.drbd`."""

import math
import re
from dataclasses import dataclass

FENCED = 4
"""Exit code of a fence-peer handler which means that the peer cannot become current by itself."""
_UNLIMITED = "700M"
_WORD = re.compile(r'^[^"\\\n;{}]+$')


class Unfit(ValueError):
    """A name contains characters that are not allowed in a DRBD resource file."""


@dataclass(frozen=True, slots=True)
class Wanted:
    """The desired configuration of one DRBD resource.

    `local` is this machine's host name, by which DRBD finds its own section. `peer` may be any
    different name. `first` determines the node IDs in DRBD 9, and must be true on exactly one side.
    `size` is in bytes, `limit` in bytes per second (0: no limit), and `timeout_s` is the peer
    timeout.

    `alone` is the path of a marker file that exists while the store lists only this side as up to
    date. `split` is the path of a marker file that is created after a split brain.
    """

    name: str
    local: str
    peer: str
    first: bool
    disk: str
    metadata: str
    size: int
    port: int
    address: str
    peer_address: str
    secret: str
    alone: str
    split: str
    version: tuple[int, int] = (8, 4)
    asynchronous: bool = False
    timeout_s: float = 2.0
    limit: int = 0


def device_of(port: int) -> str:
    """Return the DRBD device for a mirror. It is numbered after the port, which is unique."""
    return f"/dev/drbd{port}"


def render(wanted: Wanted) -> str:
    """Return the text of the DRBD resource file. Raises `Unfit`.

    With this configuration, I/O freezes when the peer is lost. It resumes only when the fence
    handler or the agent confirms that the store lists only this side as up to date. A split brain
    is never resolved automatically.
    """
    for text in (wanted.name, wanted.local, wanted.peer, wanted.disk, wanted.metadata):
        if not _WORD.match(text):
            raise Unfit(f"{text!r} is not allowed in a DRBD resource file")
    return f"""\
# Written by the cluster's agent; it writes it again.
resource "{wanted.name}" {{{_options(wanted)}
  net {{
{_net(wanted)}
  }}
  disk {{
{_disk(wanted)}
  }}
  handlers {{
    fence-peer "test -e {wanted.alone} && exit {FENCED}; exit 1";
    split-brain "touch {wanted.split}";
    initial-split-brain "touch {wanted.split}";
  }}
{_side(wanted, wanted.local, wanted.address, 0 if wanted.first else 1)}
{_side(wanted, wanted.peer, wanted.peer_address, 1 if wanted.first else 0)}
}}
"""


def _options(wanted: Wanted) -> str:
    """Return the `options` section, which stops DRBD 9 from promoting a side automatically."""
    return "\n  options {\n    auto-promote no;\n  }" if wanted.version >= (9, 0) else ""


def _net(wanted: Wanted) -> str:
    tenths = max(1, min(600, round(wanted.timeout_s * 10)))
    longer = max(3, math.ceil(wanted.timeout_s) + 1)  # DRBD wants both above the timeout
    lines = [
        # DRBD refuses protocol A together with the fencing policy that freezes writes.
        f"protocol {'B' if wanted.asynchronous else 'C'}",
        "cram-hmac-alg sha256",
        "verify-alg sha256",
        f'shared-secret "{wanted.secret}"',
        f"timeout {tenths}",
        f"ping-timeout {min(tenths, 300)}",
        f"ping-int {longer}",
        f"connect-int {longer}",
        "allow-two-primaries no",
        "after-sb-0pri disconnect",
        "after-sb-1pri disconnect",
        "after-sb-2pri disconnect",
    ]
    if wanted.version >= (9, 0):
        lines.append("fencing resource-and-stonith")
    return _lines(lines)


def _disk(wanted: Wanted) -> str:
    lines = [f"size {wanted.size // 1024}K", "on-io-error detach"]
    if wanted.limit:
        lines += ["c-plan-ahead 0", f"resync-rate {max(1, wanted.limit // 1024)}K"]
    else:
        lines += ["resync-rate 50M", f"c-max-rate {_UNLIMITED}"]
    if wanted.version < (9, 0):
        lines.append("fencing resource-and-stonith")
    return _lines(lines)


def _lines(lines: list[str]) -> str:
    return "\n".join(f"    {line};" for line in lines)


def _side(wanted: Wanted, host: str, address: str, number: int) -> str:
    family = "ipv6" if ":" in address else "ipv4"
    where = f"[{address}]" if family == "ipv6" else address
    node = f"    node-id {number};\n" if wanted.version >= (9, 0) else ""
    return f"""\
  on "{host}" {{
{node}    device {device_of(wanted.port)} minor {wanted.port};
    disk "{wanted.disk}";
    flexible-meta-disk "{wanted.metadata}";
    address {family} {where}:{wanted.port};
  }}"""


def metadata_bytes(size: int) -> int:
    """Return the bytes of metadata that DRBD 8.4 or 9 needs for `size` bytes of data.

    This covers the superblock, the activity log, and one bit for each 4 KiB.
    """
    return (1 << 20) + size // (1 << 14) // 4096 * 4096
