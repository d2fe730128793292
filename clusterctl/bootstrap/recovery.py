"""`clusterctl store recover`: builds a backup from the surviving member's data, for `restoring`.

The surviving member may lack the latest writes, so its data is treated like any other backup. The
new store gets a new identity, and no group starts until `store restored` is run.
"""

import asyncio
import json
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from pydantic import BaseModel

from clusterctl.bootstrap import backup, certificates, etcd_member, pair_remains, restoring, units
from clusterctl.bootstrap.admission import STORE_MEMBER_LIMIT, ServerRecord
from clusterctl.bootstrap.first_server import open_store
from clusterctl.bootstrap.store_copy import opened_copy
from clusterctl.client.connection import discover_types
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.host.facts import read_facts
from clusterctl.host.layout import BootstrapError, Layout, write_file
from clusterctl.views.cluster_state import parse_kinds
from reconciler.adapters.peers.spawn import try_connect
from reconciler.adapters.peers.view import parse_view
from reconciler.config import AgentConfig, load_config
from reconciler.decide.keys import Keys
from reconciler.decide.pair.files import Condition
from reconciler.ports.store import Store, StoreError
from reconciler.pulse.link import receive_message
from reconciler.repository import SpecRepository

ANSWER_S = 4.0
"""How long to wait for a machine to respond.

This is longer than the first two TCP retransmissions, and longer than a failed ARP lookup.
"""
HEARD_WITHIN_S = 5.0
LACKS_ONLY_PROOF = (Condition.FENCE_FAILED, Condition.NOT_DRILLED, Condition.PAUSED)
"""A pair's server in these conditions has every write, and needs no recovery."""


@dataclass(frozen=True, slots=True)
class Peer:
    """The state of another server.

    `revision` is its store member's revision, or None if unknown.
    """

    answers: bool
    revision: int | None = None


class Export(BaseModel, frozen=True):
    """What `store recover` found out about the other servers while exporting the local data.

    `survivors` are the other servers that are not lost. `uncompared` lists the survivors that may
    have newer data. `specified` lists the servers that have a spec. `lost` maps each server that
    the operator declared lost to its addresses.
    """

    survivors: tuple[str, ...]
    uncompared: tuple[str, ...]
    specified: tuple[str, ...] = ()
    lost: dict[str, tuple[str, ...]] = {}


def export_path(layout: Layout) -> Path:
    return layout.state / "recovered.backup"


def _findings_path(layout: Layout) -> Path:
    return layout.state / "recovered.json"


def interrupted(layout: Layout) -> Export | None:
    """Return the export of an interrupted recovery whose restore has begun, or None."""
    try:
        found = Export.model_validate_json(_findings_path(layout).read_bytes())
        exported = backup.read(export_path(layout))
    except (OSError, ValueError, BootstrapError):
        return None
    return found if restoring.is_under_way(layout, exported) else None


async def check_again(layout: Layout, found: Export, lost: Collection[str]) -> None:
    """Raise `Failure` if a server declared lost has returned since the interrupted recovery."""
    if set(lost) != set(found.lost):
        names = ",".join(sorted(found.lost))
        raise Failure(f"--lost: expected {names}, as in the interrupted attempt", ExitCode.USAGE)
    config = load_config(layout.agent_config)
    keys, heard = Keys(config.cluster), heard_by_pulse(config)
    peers = await asyncio.gather(*(_ask(layout, keys, found.lost[name]) for name in lost))
    back = [name for name, peer in zip(lost, peers, strict=True) if peer.answers or name in heard]
    if back:
        raise Failure(
            f"refused: {', '.join(back)} still answers, and may run groups",
            ExitCode.REFUSED,
            "power that server off, or rejoin its store: clusterctl cluster join - --discard-store",
        )


def forget(layout: Layout) -> None:
    """Delete the export file, because it contains password hashes. The old etcd data is kept."""
    _findings_path(layout).unlink(missing_ok=True)
    export_path(layout).unlink(missing_ok=True)


def judge(revision: int, peers: Mapping[str, Peer], lost: Collection[str]) -> Export:
    """Check that the local data at `revision` may become the new store, and return the findings.

    Raises `Failure` if the state of the other servers forbids the recovery.
    """
    if unknown := sorted(set(lost) - set(peers)):
        text = f"--lost: expected some of {', '.join(sorted(peers))}, not {unknown[0]}"
        raise Failure(text, ExitCode.USAGE)
    refuse_living([name for name in lost if peers[name].answers])
    survivors = tuple(sorted(set(peers) - set(lost)))
    if silent := [name for name in survivors if not peers[name].answers]:
        text = f"refused: no answer from {', '.join(silent)}"
        raise Failure(
            text, ExitCode.REFUSED, "start that server, or power it off and add it to --lost"
        )
    if 2 * len(lost) < min(len(peers) + 1, STORE_MEMBER_LIMIT):
        text = "refused: a majority of the servers survives, so the store is not lost"
        raise Failure(text, ExitCode.REFUSED, "on each server: systemctl start clusterctl-etcd")
    revisions = {name: known for name in survivors if (known := peers[name].revision) is not None}
    newest = max(revisions, key=revisions.__getitem__, default=None)
    if newest is not None and revisions[newest] > revision:
        text = f"refused: {newest} has newer data (revision {revisions[newest]}, here {revision})"
        raise Failure(text, ExitCode.REFUSED, f"run this command on {newest}")
    uncompared = tuple(name for name in survivors if name not in revisions)
    return Export(survivors=survivors, uncompared=uncompared)


def refuse_living(names: Sequence[str]) -> None:
    if names:
        raise Failure(
            f"refused: {', '.join(names)} still answers, and may run groups",
            ExitCode.REFUSED,
            "start clusterctl-etcd on that server, or power the server off",
        )


async def export_stopped(layout: Layout, lost: Collection[str], wait_s: float) -> Export:
    """Stop this server's etcd member and export its data.

    If the export is refused or fails, the member is started again.
    """
    config = load_config(layout.agent_config)
    await _check_first(layout, config, lost)
    installed = units.are_installed()
    try:
        if installed:
            units.stop([units.ETCD])
        restoring.require_stopped(layout)
        return await _export(layout, config, lost, wait_s)
    except BaseException:
        if installed:
            units.start([units.ETCD])
        raise


async def _check_first(layout: Layout, config: AgentConfig, lost: Collection[str]) -> None:
    """Run the checks that are possible while this member is still running. Raises `Failure`."""
    if config.server in lost:
        raise Failure(f"--lost: {config.server} is this server", ExitCode.USAGE)
    if not (layout.etcd_data / "member").exists():
        text = "refused: this server has no copy of the store's data"
        raise Failure(text, ExitCode.REFUSED, "clusterctl backup restore FILE")
    if not (certificates.can_sign(layout) and layout.key("admin").exists()):
        text = "refused: this server lacks the key of the CA or of the administrator"
        raise Failure(text, ExitCode.REFUSED, "clusterctl cert restore-ca BACKUP")
    pair = pair_remains.files(layout)
    if (report := pair.report()) is not None and report.condition in LACKS_ONLY_PROOF:
        text = f"refused: this server can continue without any loss once {report.peer} is off"
        raise Failure(text, ExitCode.REFUSED, f"clusterctl fence confirm {report.peer}")
    if pair.fork() is None:  # a forked store may have a quorum, but nobody acts on it
        await _refuse_quorum(layout, config)
    refuse_living(sorted(heard_by_pulse(config) & set(lost)))


async def _refuse_quorum(layout: Layout, config: AgentConfig) -> None:
    store = open_store(layout, config.cluster, config.endpoints, patient=True)
    try:
        await store.get(Keys(config.cluster).head)
    except StoreError:
        pass
    else:
        text = "refused: the store has a quorum, so there is nothing to recover"
        raise Failure(text, ExitCode.REFUSED, "clusterctl status")
    finally:
        await store.close()


def heard_by_pulse(config: AgentConfig) -> set[str]:
    """Return the servers whose heartbeats arrive, including over disks and serial lines."""
    with suppress(OSError, ValueError), try_connect(config.run_directory / "pulse.sock") as link:
        link.settimeout(ANSWER_S)
        while (message := json.loads(receive_message(link, 0)[0])).get("op") != "view":
            continue
        since = time.monotonic() - HEARD_WITHIN_S
        peers = parse_view(message).peers.values()
        return {p.server for p in peers if p.heard_at is not None and p.heard_at > since}
    return set()  # without a pulse, only the networks can tell


async def _export(
    layout: Layout, config: AgentConfig, lost: Collection[str], wait_s: float
) -> Export:
    """Export this member's data to `export_path`.

    The member must be stopped, and is not modified.

    Raises `Failure` or `BootstrapError`.
    """
    keys = Keys(config.cluster)
    async with opened_copy(layout, config.cluster, wait_s) as store:
        # at once: the revision grows as soon as the leases in the copy expire
        revision = (await store.list(keys.head)).revision
        addresses, specified = await _servers(store, keys)
        addresses.pop(config.server, None)
        found = await asyncio.gather(*(_ask(layout, keys, each) for each in addresses.values()))
        result = judge(revision, dict(zip(addresses, found, strict=True)), lost)
        export_path(layout).unlink(missing_ok=True)
        await backup.save(store, keys, layout, export_path(layout), {}, passwords=True)
    gone = {name: tuple(sorted(addresses[name])) for name in lost}
    result = result.model_copy(update={"specified": specified, "lost": gone})
    write_file(_findings_path(layout), result.model_dump_json())
    return result


async def _servers(store: Store, keys: Keys) -> tuple[dict[str, set[str]], tuple[str, ...]]:
    """Return the addresses of all known servers, and the names of the servers that have a spec.

    A server is known if it has joined or has a spec.
    """
    found: dict[str, set[str]] = {}
    for item in (await store.list(keys.token("server-"))).items:
        record = ServerRecord.from_bytes(item.value)
        found[record.server] = set(record.addresses)
    stored = await SpecRepository(store, keys).read()
    specified = parse_kinds(stored, ("Server",), discover_types()).servers
    for name, server in specified.items():
        found.setdefault(name, set()).update(map(str, server.spec.addresses.values()))
    if not found:
        raise BootstrapError(
            "the store's data contains no servers: use `clusterctl backup restore`"
        )
    return found, tuple(specified)


async def _ask(layout: Layout, keys: Keys, addresses: Collection[str]) -> Peer:
    facts = read_facts(layout.cluster_facts)
    # A witness has its own port, which only the list of members names.
    listed = {urlsplit(url).hostname: url for url in load_config(layout.agent_config).endpoints}
    endpoints = [listed.get(one) or etcd_member.client_url(one, facts) for one in sorted(addresses)]
    if not any(await asyncio.gather(*map(machine_answers, endpoints))):
        return Peer(answers=False)
    store = open_store(layout, keys.cluster, endpoints)
    try:
        return Peer(True, (await store.list_unconfirmed(keys.head, timeout_s=ANSWER_S)).revision)
    except StoreError:
        return Peer(answers=True)  # a member that was started without a quorum serves nobody
    finally:
        await store.close()


async def machine_answers(endpoint: str) -> bool:
    """Return whether a machine is up at this address. A refused connection counts as up."""
    parts = urlsplit(endpoint)
    try:
        async with asyncio.timeout(ANSWER_S):
            _, writer = await asyncio.open_connection(parts.hostname, parts.port)
    except OSError as error:
        return isinstance(error, ConnectionError)
    writer.close()
    return True
