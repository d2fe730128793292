"""Replaces the key that signs heartbeats, without interrupting them. Called by commands/cluster.py.

During a rotation two keys are valid, listed newest first. A server signs the heartbeats for each
peer with the newest key that both have.

Any server that holds the CA key can generate the new key. The other servers fetch it from an
enrolment service over TLS, with a signed request (see `upkeep`). The keys are never written to the
store. Each server publishes only the public names of the keys that its heartbeat daemon uses, and
the rotation continues only after all servers have published the current names.
"""

import json
import secrets
from collections.abc import Mapping, Sequence

from clusterctl.host.layout import BootstrapError, Layout, read_file, write_file
from reconciler.config_sync.encryption import read_files_keys
from reconciler.pulse.packet import key_id

FETCH = "clusterctl cluster refresh"
AGAIN = "clusterctl cluster rotate-key"


def read_keys(layout: Layout) -> list[str]:
    """Return this server's heartbeat keys, newest first. Raises `BootstrapError`."""
    text = read_file(layout.cluster_key, "the cluster key")
    try:
        found = json.loads(text)["keys"]
        names(found)
    except (ValueError, KeyError, TypeError) as error:
        raise BootstrapError(
            f"{layout.cluster_key} is damaged: run {FETCH} here, or copy it from another server"
        ) from error
    if not 1 <= len(found) <= 2:
        raise BootstrapError(f"{layout.cluster_key} has {len(found)} keys instead of 1 or 2")
    return list(found)


def names(keys: Sequence[str]) -> list[str]:
    """Return the public name of each heartbeat key, which does not reveal the key."""
    return [key_id(bytes.fromhex(key)).hex() for key in keys]


def write_keys(layout: Layout, keys: Sequence[str], for_files: Sequence[str] = ()) -> None:
    """Replace this server's heartbeat keys.

    The encryption keys for synchronised files are all kept.
    """
    if layout.cluster_key.exists() and not read_files_keys(layout.cluster_key):
        # An operator may still be able to take such a key from it.
        layout.cluster_key.rename(f"{layout.cluster_key}.damaged-{secrets.token_hex(4)}")
    files = list(dict.fromkeys((*read_files_keys(layout.cluster_key), *for_files)))
    write_file(layout.cluster_key, json.dumps({"keys": list(keys), "files": files}) + "\n")


def behind(wanted: Sequence[str], published: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the servers whose heartbeat daemon does not use exactly these keys, sorted."""
    return sorted(name for name, has in published.items() if list(has) != list(wanted))


def next_keys(keys: Sequence[str], published: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the keys after the next rotation step, which adds a new key or drops the old one.

    `published` maps every server of the specs to the names of its keys. Raises `BootstrapError`
    while a server has not published the current keys.
    """
    late = behind(names(keys), published)
    if late:
        raise BootstrapError(
            f"the current keys are not in use yet on {', '.join(late)}: run {FETCH} there (the "
            f"agent must be running), then {AGAIN} here"
        )
    return [secrets.token_hex(32), *keys] if len(keys) == 1 else [keys[0]]
