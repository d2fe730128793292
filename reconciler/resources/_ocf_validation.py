"""Decides when an OCF agent's `validate-all` means that the resource cannot start on a server.

Other cluster managers do not validate on a standby, so agents often assume that their group is
running locally.
"""

import re
from collections.abc import Iterable, Mapping, Sequence

from reconciler.ports.probes import Sample
from reconciler.resources._ocf_answers import NOT_IMPLEMENTED, SUCCESS

_NOT_INSTALLED = 5
_NO_ADDRESS = "Cannot assign requested address"

STAND_INS: Mapping[str, Mapping[str, str]] = {
    "heartbeat:nginx": {"status10url": "http://localhost/"},
}
"""Parameter values that replace an agent's defaults during `validate-all`, and only then.

These defaults fail validation although the agent starts with them. With the replacements,
`validate-all` goes on to its other checks.
"""


def is_below_any(values: Iterable[str], directories: Sequence[str]) -> bool:
    return any(
        f"{value}/".startswith(f"{directory.rstrip('/')}/")
        for value in values
        for directory in directories
    )


def refuses(
    said: Sample, *, is_offered: bool, mount_points: Sequence[str], addresses: Sequence[str]
) -> bool:
    """Return whether a failed `validate-all` means that the resource cannot start here.

    A failure does not count if it is caused only by the absence of the group's disks or addresses.
    An agent whose metadata does not list `validate-all` may simply not implement it.
    """
    if said.exit_code in (None, SUCCESS, NOT_IMPLEMENTED):
        return False
    if not is_offered and said.exit_code != _NOT_INSTALLED:
        return False
    paths = re.findall(r"(?<![\w/.])/[\w./@+-]*[\w/]", said.output)
    names_address = any(
        re.search(rf"(?<![\w.]){re.escape(address)}(?!\w|\.\d)", said.output)
        for address in addresses
    )
    return not (is_below_any(paths, mount_points) or names_address or _NO_ADDRESS in said.output)
