"""Keeps this server's endpoints, keys and certificates up to date. It restarts nothing.

The enrolment service runs this update every few seconds, and `cluster refresh` runs it immediately.
The store says which keys are wanted (see `key_plan`). The secret keys are fetched from another
server's enrolment service. Each step checks the existing files first, so it can be interrupted and
repeated.
"""

import asyncio
import fcntl
import json
import logging
import os
from collections.abc import AsyncIterator, Awaitable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from clusterctl.bootstrap import (
    certificates,
    cluster_key,
    joining,
    key_plan,
    member_restart,
    renewal,
)
from clusterctl.bootstrap.admission import ServerRecord
from clusterctl.bootstrap.first_server import open_store
from clusterctl.bootstrap.key_plan import KeyPlan, Stage
from clusterctl.host.layout import BootstrapError, Layout, write_file
from reconciler.adapters.etcd.admin import EtcdAdmin
from reconciler.config import AgentConfig, load_config
from reconciler.config_sync.encryption import files_keys
from reconciler.decide.keys import Keys
from reconciler.decide.records.server_keys import ServerKeys
from reconciler.ports.store import Put, Store, StoreError, Transaction, Unchanged

INTERVAL_S = 10.0
CHECK_ANYWAY_S = 300.0
LOCK_WAIT_S = 120.0

log = logging.getLogger("enrolment")


@dataclass(slots=True)
class Outcome:
    """The changes and failures of one update of this server's keys and certificates."""

    heartbeat_key: bool = False
    ca_key: bool = False
    certificates: bool = False
    problems: list[str] = field(default_factory=list)

    async def attempt(self, what: str, step: Awaitable[bool]) -> bool:
        """Run one maintenance step, and record a failure so that the other steps still run."""
        try:
            return await step
        except BootstrapError as error:
            self.problems.append(f"{what} could not be fetched: {error}")
            return False


@asynccontextmanager
async def locked(layout: Layout) -> AsyncIterator[None]:
    """Lock this server's keys, so that the service and commands do not change them at once."""
    descriptor = os.open(layout.pki, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    deadline = asyncio.get_running_loop().time() + LOCK_WAIT_S
    try:
        while True:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if asyncio.get_running_loop().time() > deadline:
                    raise BootstrapError(f"another process has locked {layout.pki}") from None
                await asyncio.sleep(0.1)
        yield
    finally:
        os.close(descriptor)


async def follow(layout: Layout, config: AgentConfig, store: Store, *, asked: bool) -> Outcome:
    """Update this server's keys and certificates to match the key plan, and publish their state.

    `asked` is true if an operator's command triggered the update. `store` needs only the agent's
    permissions. Raises `StoreError`.
    """
    keys, outcome = Keys(config.cluster), Outcome()
    async with locked(layout):
        plan, _ = await key_plan.read(store, keys)
        _trust(layout, plan)
        outcome.heartbeat_key = await outcome.attempt(
            "the heartbeat keys", _heartbeat_keys(layout, config, plan, asked=asked)
        )
        outcome.ca_key = await outcome.attempt("the CA key", _ca_keys(layout, config, plan))
        outcome.certificates = await outcome.attempt(
            "new certificates", _certificates(layout, config, plan)
        )
        own = describe(layout, config.server, rotating=plan.stage is not Stage.DONE)
        key, report = keys.server_keys(config.server), own.to_bytes()
        found = await store.get(key)
        if found is None or found.value != report:
            # Only a guarded write is repeated if the store's leader changes meanwhile.
            unchanged = Unchanged(key, found.mod_revision if found else 0)
            await store.commit(Transaction((unchanged,), (Put(key, report),), guard=key))
    return outcome


def describe(layout: Layout, server: str, *, rotating: bool = False) -> ServerKeys:
    """Return the fingerprints of this server's keys and certificates."""
    return ServerKeys(
        server=server,
        trusts=tuple(certificates.trusted(layout)),
        holds=tuple(each.fingerprint for each in certificates.held_authorities(layout)),
        signed_by=tuple(sorted(renewal.issuers(layout))),
        wants_ca_key=wants_ca_key(layout),
        rotating=rotating,
    )


def wants_ca_key(layout: Layout) -> bool:
    """Return whether this server has a store member and may administer the cluster."""
    return layout.etcd_config.exists() and layout.certificate("admin").exists()


def _trust(layout: Layout, plan: KeyPlan) -> None:
    if not plan.authorities:
        return
    wanted, path = plan.authorities.encode(), layout.certificate("ca")
    if path.read_bytes() != wanted:
        if not renewal.issuers(layout) <= set(certificates.by_fingerprint(wanted)):
            raise BootstrapError(
                "the cluster no longer trusts this server's certificates; join it again"
            )
        # etcd reads the file only at its start. The request comes first so that a crash cannot lose
        # it, and again afterwards in case a restart has used it up in between.
        others = set(certificates.trusted(layout)) != set(certificates.by_fingerprint(wanted))
        if others:
            member_restart.request(layout)
        write_file(path, wanted)
        if others:
            member_restart.request(layout)
    certificates.settle_keys(layout)


async def _heartbeat_keys(
    layout: Layout, config: AgentConfig, plan: KeyPlan, *, asked: bool
) -> bool:
    wanted = list(plan.heartbeats)
    try:
        own = cluster_key.read_keys(layout)
    except BootstrapError:
        own = []
    if own and wanted:
        if cluster_key.names(own) == wanted:
            return False
        if cluster_key.names(own[:1]) == wanted:
            cluster_key.write_keys(layout, own[:1])
            return True
    # Versions before 0.3.0 rotate without a plan, on the only server that has the CA key.
    elif own and (not asked or layout.key("ca").exists()):
        return False

    def accept(answer: Mapping[str, Any]) -> bool:
        try:
            sent = json.loads(answer["cluster_key"])["keys"]
            names = cluster_key.names(sent)
        except (ValueError, KeyError, TypeError) as error:
            raise BootstrapError("the enrolment service sent no cluster key") from error
        if not names or (wanted and names != wanted):
            raise BootstrapError("that server does not have the new key yet")
        if sent != own:
            cluster_key.write_keys(layout, sent, files_keys(answer["cluster_key"]))
        return bool(sent != own)

    return await joining.ask_known(
        layout, _others(layout, config), _ask(layout, config, "cluster-key"), accept
    )


async def _ca_keys(layout: Layout, config: AgentConfig, plan: KeyPlan) -> bool:
    trusted = list(certificates.trusted(layout))
    # While the new CA is only trusted, its key is enough: the old one may be lost.
    needed = trusted[-1] if plan.stage is Stage.TRUST else trusted[0]
    if not wants_ca_key(layout) or needed in describe(layout, config.server).holds:
        return False

    def accept(answer: Mapping[str, Any]) -> bool:
        certificates.keep_keys(layout, [str(each).encode() for each in answer.get("ca_keys", ())])
        if needed not in describe(layout, config.server).holds:
            raise BootstrapError("that server does not have the new key yet")
        return True

    ask = _ask(layout, config, "ca-key")
    return await joining.ask_known(layout, _others(layout, config), ask, accept, as_admin=True)


async def _certificates(layout: Layout, config: AgentConfig, plan: KeyPlan) -> bool:
    signer = next(iter(certificates.trusted(layout)))
    if not plan.authorities or renewal.issuers(layout) == {signer}:
        return False
    if renewal.issuer(layout, "agent") != signer:
        write_file(layout.retired_certificate, layout.certificate("agent").read_bytes())
    if certificates.can_sign(layout):
        renewal.renew_here(layout, config.server)
    else:
        await joining.renew_through_service(layout, config.server, _others(layout, config))
    return True


def _ask(layout: Layout, config: AgentConfig, what: str) -> dict[str, Any]:
    request = certificates.make_request(certificates.stored_key(layout, "agent")).decode()
    return renewal.make_ask(layout, config.server, what, request=request)


def _own(layout: Layout, config: AgentConfig) -> list[str]:
    addresses = renewal.addresses_of(layout)
    return [each for each in config.endpoints if urlsplit(each).hostname in addresses]


def _others(layout: Layout, config: AgentConfig) -> list[str]:
    own = _own(layout, config)
    return [each for each in config.endpoints if each not in own]


async def register(layout: Layout, config: AgentConfig) -> None:
    """Record this server's key if it did not join with a token.

    This applies to the cluster's first server, and to a server that was restored from a backup.

    The record is written only through this server's own etcd member. That member no longer responds
    once the server has left or was replaced, so such a server cannot reclaim its name. Raises
    `StoreError`.
    """
    own = _own(layout, config)
    if not own or not wants_ca_key(layout):
        return
    digest = certificates.public_key_digest(certificates.stored_key(layout, "agent").public_key())
    key = Keys(config.cluster).token(f"server-{config.server}")
    store = open_store(layout, config.cluster, own)
    try:
        found = await store.get(key)
        if found is None or ServerRecord.from_bytes(found.value).key_digest != digest:
            addresses = tuple(renewal.addresses_of(layout))
            record = ServerRecord(server=config.server, key_digest=digest, addresses=addresses)
            unchanged = Unchanged(key, found.mod_revision if found else 0)
            await store.commit(Transaction((unchanged,), (Put(key, record.to_bytes()),)))
    finally:
        await store.close()


async def once(layout: Layout) -> Outcome:
    """Update the keys and certificates once. Raises `StoreError` and `BootstrapError`."""
    config = load_config(layout.agent_config)
    store = open_store(layout, config.cluster, config.endpoints, "agent", patient=True)
    try:
        return await follow(layout, config, store, asked=True)
    finally:
        await store.close()


def file_state(layout: Layout) -> list[int]:
    """Return a value that changes whenever a file needed to connect to the store is replaced."""
    paths = [layout.certificate(name) for name in renewal.NAMES]
    paths += [layout.key(name) for name in certificates.CA_KEYS]
    return [_stamp(path) for path in (*paths, layout.agent_config)]


def _stamp(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except FileNotFoundError:
        return 0


def _stamps(directory: Path) -> dict[str, tuple[int, int]]:
    found = {}
    with os.scandir(directory) as entries:
        for entry in entries:
            with suppress(FileNotFoundError):  # a temporary file
                found[entry.name] = entry.inode(), entry.stat().st_ctime_ns
    return found


class Upkeep:
    """Runs the enrolment service's periodic maintenance, over persistent connections."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._registered = False
        self._told: list[str] = []
        self._settled: object = None  # what the last check of the keys without a problem rested on

    async def run(self) -> None:
        """Keep this server's endpoints, keys and certificates up to date until cancelled."""
        layout = self._layout
        while True:
            opened = file_state(layout)
            config = load_config(layout.agent_config)
            store = open_store(layout, config.cluster, config.endpoints, "agent")
            reader = joining.open_reader(layout, config.endpoints)
            try:
                while file_state(layout) == opened and not getattr(store, "is_replaced", False):
                    self._tell(await self._round(config, store, reader))
                    await asyncio.sleep(INTERVAL_S)
            finally:
                await store.close()
                await reader.close()

    async def _round(self, config: AgentConfig, store: Store, reader: EtcdAdmin) -> list[str]:
        layout, problems = self._layout, []
        try:
            members = await reader.members()
            # Without this server's member, the list may be that of another, restored store.
            voters = {each.name for each in members if not each.learner}
            if config.server in voters or not layout.etcd_config.exists():
                joining.write_endpoints(layout, members)
            if config.server in voters and not self._registered:
                await register(layout, config)
                self._registered = True
        except (StoreError, BootstrapError, OSError) as error:
            problems.append(f"the store's members could not be listed: {error}")
        try:
            problems += await self.check_keys(config, store)
        except (StoreError, BootstrapError, OSError) as error:
            problems.append(f"this server's keys could not be checked: {error}")
        return problems

    async def check_keys(self, config: AgentConfig, store: Store) -> list[str]:
        """Update this server's keys if the key plan or a file has changed. Return any problems.

        The update is skipped otherwise, because verifying the certificates in every round would
        cause most of the service's idle CPU use.
        """
        layout, keys = self._layout, Keys(config.cluster)
        basis = (
            store.store_id,
            await store.get(keys.key_plan),
            await store.get(keys.server_keys(config.server)),
            _stamps(layout.configuration),
            _stamps(layout.pki),
            asyncio.get_running_loop().time() // CHECK_ANYWAY_S,
        )
        if basis == self._settled:
            return []
        self._settled = None
        problems = (await follow(layout, config, store, asked=False)).problems
        self._settled = None if problems else basis
        return problems

    def _tell(self, problems: list[str]) -> None:
        for problem in problems:
            if problem not in self._told:
                log.warning("%s", problem)
        self._told = problems
