"""Rotates the CA and the other keys without an outage: `cluster rotate-ca` and `rotate-key`.

The current stage of the rotation is kept in the store (see `key_plan`), so any server with the CA
key can continue it. Each server carries out each stage automatically (see `upkeep`). A stage is
complete only when every server has reported it. In addition, a TLS handshake with every etcd member
must show which CAs it trusts, because etcd reads ca.crt only when it starts.
"""

import asyncio
import secrets
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from clusterctl.bootstrap import certificates, cluster_key, departed, key_plan, upkeep
from clusterctl.bootstrap.first_server import open_admin, open_store
from clusterctl.bootstrap.key_plan import KeyPlan, Stage
from clusterctl.bootstrap.protection import replace_files_key
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.host.layout import BootstrapError, Layout, write_file
from clusterctl.views.stored import StoredRecords, read_records
from reconciler.adapters.etcd import handshake
from reconciler.adapters.etcd.admin import EtcdMember
from reconciler.cluster_identity import cluster_identity
from reconciler.config import load_config
from reconciler.config_sync.encryption import read_files_keys
from reconciler.decide.keys import Keys
from reconciler.decide.records.maintenance import CLUSTER, pause_name
from reconciler.decide.records.server_keys import ServerKeys
from reconciler.ports.store import Store
from reconciler.repository import SpecRepository

PROBE_USER = "probe"  # the store has no such user
POLL_S = 1.0
REFRESH = "on those servers: clusterctl cluster refresh; then clusterctl cluster rotate-ca"
UPGRADE = (
    "upgrade or start the agent on that server, or remove the server with clusterctl cluster leave"
)

Members = Callable[[], Awaitable[tuple[EtcdMember, ...]]]


@dataclass(frozen=True, slots=True)
class Waiting:
    """Why a rotation cannot continue. `passes` is true if the cause is normally temporary."""

    reason: str
    servers: tuple[str, ...]
    passes: bool = True
    then: str = REFRESH

    def __str__(self) -> str:
        return f"{self.reason}: {', '.join(self.servers)}"


@dataclass(frozen=True, slots=True)
class View:
    """A snapshot of the cluster for a key rotation.

    `servers` lists every server that has joined, is a voting member, or has a spec.
    """

    known: tuple[KeyPlan, int]
    records: StoredRecords
    specified: tuple[str, ...]
    servers: tuple[str, ...]
    members: tuple[EtcdMember, ...]

    @property
    def plan(self) -> KeyPlan:
        return self.known[0]

    def lacking(self, has: Callable[[ServerKeys], bool]) -> tuple[str, ...]:
        """Return the servers whose key report is missing or fails the predicate `has`."""
        reports = self.records.server_keys
        return tuple(name for name in self.servers if name not in reports or not has(reports[name]))

    def heartbeat_keys(self) -> dict[str, tuple[str, ...]]:
        """Map each server of the specs to the names of the keys that its running agent reports."""
        found = {}
        for name in self.specified:
            status, session = self.records.server_status.get(name), self.records.sessions.get(name)
            alive = status is not None and session is not None and session.boot_id == status.boot_id
            found[name] = status.cluster_keys if status is not None and alive else ()
        return found


class Rotation:
    """Performs the rotation steps on this server. `store` is opened as the administrator."""

    def __init__(self, layout: Layout, store: Store, members: Members) -> None:
        self._layout, self._store, self._members = layout, store, members
        self._config = load_config(layout.agent_config)
        self._keys = Keys(self._config.cluster)

    async def view(self) -> View:
        """Read the cluster's state.

        The key plan is read first, so that no decision uses records older than the plan.
        """
        store, keys = self._store, self._keys
        known = await key_plan.read(store, keys)
        members = await self._members()
        items = [*(await store.list(keys.run)).items, *(await store.list(keys.status)).items]
        objects = (await SpecRepository(store, keys).read()).objects
        specified = {name.split("/", 1)[1] for name in objects if name.startswith("Server/")}
        prefix = keys.token("server-")
        joined = {item.key.removeprefix(prefix) for item in (await store.list(prefix)).items}
        servers = specified | joined | {each.name for each in members if each.name}
        records = read_records(keys, ((item.key, item.value) for item in items))
        return View(known, records, tuple(sorted(specified)), tuple(sorted(servers)), members)

    async def exchange_heartbeat_key(self, view: View) -> list[str]:
        """Perform the next step of the heartbeat key rotation, and return the keys now valid.

        Raises `BootstrapError`.
        """
        certificates.stored_authority(self._layout)  # only then can the others fetch from here
        async with upkeep.locked(self._layout):
            keys = cluster_key.next_keys(cluster_key.read_keys(self._layout), view.heartbeat_keys())
            # Write the plan first: a key that nobody has is harmless, and the next attempt replaces
            # it.
            await self._write(view, heartbeats=tuple(cluster_key.names(keys)))
            cluster_key.write_keys(self._layout, keys)
        return keys

    async def replace_lost_key(self, view: View) -> None:
        """Generate a new heartbeat key after all copies of cluster.key were lost.

        Raises `Failure`.

        Two servers cannot exchange heartbeats until both have the new key, so no server may be
        fenced during that time.
        """
        layout = self._layout
        certificates.stored_authority(layout)
        await upkeep.follow(layout, self._config, self._store, asked=True)
        async with upkeep.locked(layout):
            if read_files_keys(layout.cluster_key):
                text = f"refused: {layout.cluster_key} is intact, or was fetched just now"
                raise Failure(text, ExitCode.REFUSED, "clusterctl doctor")
            if pause_name(CLUSTER) not in view.records.pauses:
                text = "refused: heartbeats would be interrupted until every server has the new key"
                raise Failure(text, ExitCode.REFUSED, "clusterctl pause --now")
            keys = [secrets.token_hex(32)]
            await self._write(view, heartbeats=tuple(cluster_key.names(keys)))
            cluster_key.write_keys(layout, keys)

    async def begin(self, view: View) -> Waiting | None:
        """Create a new CA, and tell all servers to trust it. The old CA's key is not needed."""
        layout, sessions = self._layout, view.records.sessions
        # Agents before 0.3.0 have no vocabulary. They would reserve disks under another key.
        old = tuple(s for s in view.servers if s not in sessions or not sessions[s].vocabulary)
        if old:
            return Waiting(
                "these servers run no agent of this version", old, passes=False, then=UPGRADE
            )
        if silent := view.lacking(lambda _: True):
            return Waiting("these servers have not reported their keys", silent)
        departures = await departed.marks(self._store, self._keys)
        async with upkeep.locked(layout):
            present = certificates.to_pem(next(iter(certificates.trusted(layout).values())))
            new = certificates.make_authority(self._keys.cluster, cluster_identity(present))
            write_file(layout.key("ca-next"), certificates.key_to_pem(new.key))
            both = (present + new.pem).decode()
            await self._write(view, stage=Stage.TRUST, authorities=both, departures=departures)
        return None

    async def advance(self, view: View) -> Waiting | None:
        """Perform the next step of the CA rotation.

        Return a `Waiting` that explains the delay if the step is not possible yet. Raises
        `BootstrapError`.
        """
        await upkeep.follow(self._layout, self._config, self._store, asked=False)
        if view.plan.stage is Stage.HEARTBEATS:
            return await self._replace_heartbeat_key(view)
        wanted = certificates.by_fingerprint(view.plan.authorities.encode())
        if late := view.lacking(lambda report: report.trusts == tuple(wanted)):
            return Waiting("these servers do not have the new list of CAs yet", late)
        pems = {name: certificates.to_pem(each).decode() for name, each in wanted.items()}
        if view.plan.stage is Stage.TRUST:
            return await self._begin_signing(view, pems)
        if view.plan.stage is Stage.SIGN:
            return await self._drop_old(view, pems)
        return await self._confirm_dropped(view)

    async def _begin_signing(self, view: View, pems: Mapping[str, str]) -> Waiting | None:
        old, new = pems
        held = {each.fingerprint: each for each in certificates.held_authorities(self._layout)}
        if new not in held and view.lacking(lambda report: new in report.holds) == view.servers:
            return await self.begin(view)  # its key was lost with the server that made it
        if late := view.lacking(lambda report: new in report.holds or not report.wants_ca_key):
            return Waiting("these servers do not have the new CA key yet", late)
        if new not in held:
            raise BootstrapError(certificates.NO_CA_KEY)
        key = certificates.stored_key(self._layout, "agent").public_key()
        with tempfile.NamedTemporaryFile() as file:
            file.write(certificates.sign_client(held[new], key, PROBE_USER))
            file.flush()
            waiting = await self._probe(view, Path(file.name), accepted=True)
        if waiting is None:
            await self._write(view, stage=Stage.SIGN, authorities=pems[new] + pems[old])
        return waiting

    async def _drop_old(self, view: View, pems: Mapping[str, str]) -> Waiting | None:
        new = next(iter(pems))
        if late := view.lacking(lambda report: report.signed_by == (new,)):
            return Waiting("these servers still use certificates of the old CA", late)
        await self._write(view, stage=Stage.DROP, authorities=pems[new])
        return None

    async def _confirm_dropped(self, view: View) -> Waiting | None:
        layout = self._layout
        if not layout.retired_certificate.exists():
            raise BootstrapError("run this on a server that had joined before the rotation began")
        waiting = await self._probe(view, layout.retired_certificate, accepted=False)
        if waiting is None:
            retired = (*cluster_key.names(cluster_key.read_keys(layout)), *view.plan.heartbeats)
            await self._write(view, stage=Stage.HEARTBEATS, retired=retired)
        return waiting

    async def _replace_heartbeat_key(self, view: View) -> Waiting | None:
        names = cluster_key.names(cluster_key.read_keys(self._layout))
        if late := cluster_key.behind(names, view.heartbeat_keys()):
            return Waiting("these servers do not use the current heartbeat keys yet", tuple(late))
        if set(names) & set(view.plan.retired):
            await self.exchange_heartbeat_key(view)
        else:
            await replace_files_key(self._store, self._keys, self._layout)
            await departed.forget(self._store, self._keys, view.plan.departures)
            await self._write(view, stage=Stage.DONE, retired=(), departures=())
        return None

    async def _probe(self, view: View, certificate: Path, *, accepted: bool) -> Waiting | None:
        """Check that all etcd members accept the certificate or, without `accepted`, refuse it."""
        layout, silent, stale = self._layout, [], []
        for member in sorted(view.members, key=lambda each: each.name):
            if not member.name:
                continue  # it has never run, and reads ca.crt at its start
            for url in member.client_urls:
                # A refusal counts only from a member that accepts the current certificate.
                if await accepts(layout, url, layout.certificate("agent")):
                    found = await accepts(layout, url, certificate)
                    if found is not None:
                        stale += [] if found is accepted else [member.name]
                        break
            else:
                silent.append(member.name)
        if silent:
            return Waiting("etcd does not answer on these servers", tuple(silent))
        if stale:
            return Waiting("etcd must be restarted on these servers", tuple(stale), passes=False)
        return None

    async def _write(self, view: View, **changes: object) -> None:
        await key_plan.write(self._store, self._keys, view.known, **changes)


@asynccontextmanager
async def opened(layout: Layout) -> AsyncIterator[Rotation]:
    """Yield a `Rotation` that is connected with this server's current certificates."""
    config = load_config(layout.agent_config)
    store = open_store(layout, config.cluster, config.endpoints, patient=True)
    admin = open_admin(layout, config.endpoints)
    try:
        yield Rotation(layout, store, admin.members)
    finally:
        await store.close()
        await admin.close()


async def rotate_ca(layout: Layout, said: str | None, wait_s: float) -> None:
    """Start or resume a CA rotation, and return when it has finished.

    To start a rotation, `said` must be the cluster's name, typed by the operator as confirmation.

    Raises `Failure` with the next command when the operator has to act.
    """
    cluster, under_way = load_config(layout.agent_config).cluster, False
    if not upkeep.wants_ca_key(layout):
        raise BootstrapError("run this on a store member with the administrator's certificate")
    clock = asyncio.get_running_loop().time
    deadline = clock() + wait_s
    while True:
        async with opened(layout) as rotation:
            view = await rotation.view()
            if view.plan.stage is not Stage.DONE:
                under_way, waiting = True, await rotation.advance(view)
            elif under_way:
                return
            elif said == cluster:
                waiting = await rotation.begin(view)
            else:
                text = (
                    "refused: no rotation is in progress. To begin one, confirm it with the "
                    "cluster's name"
                )
                raise Failure(text, ExitCode.REFUSED, f"--yes-i-mean {cluster}")
        if waiting is None:
            deadline = clock() + wait_s
        elif waiting.passes and clock() < deadline:
            await asyncio.sleep(POLL_S)
        else:
            code = ExitCode.TIMEOUT if waiting.passes else ExitCode.REFUSED
            raise Failure(f"the rotation has to wait; {waiting}", code, waiting.then)


async def accepts(layout: Layout, url: str, certificate: Path) -> bool | None:
    """Return whether an etcd member accepts this agent certificate, or None if that is unknown."""
    parts, files = urlsplit(url), (layout.certificate("ca"), certificate, layout.key("agent"))
    return await handshake.accepts(parts.hostname or "", parts.port or 0, *files)
