"""`cluster leave`: removes a server permanently, by reversing the steps of joining.

The command removes, in this order: the server's spec, its agent's access, its store membership
with a pair's spare member, and its enrolment record. Each step skips work that is already done, so
the command can be repeated.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from clusterctl.actions.operations import who
from clusterctl.bootstrap import departed, pair_requests, witness_machine, witness_spec
from clusterctl.bootstrap.admission import ServerRecord
from clusterctl.bootstrap.certificates import agent_user
from clusterctl.bootstrap.pair_members import fork_of
from clusterctl.bootstrap.pairing import PairChange
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.host.layout import Layout
from clusterctl.views.cluster_state import read_run, read_stored_specs
from clusterctl.views.stored import StoredRecords
from reconciler.adapters.etcd.admin import EtcdAdmin
from reconciler.decide.servers.drain import in_words
from reconciler.ports.store import Delete, MemberHealth, Transaction
from specs.instances import is_instance

if TYPE_CHECKING:
    from clusterctl.client.connection import Connection
    from clusterctl.client.settings import Tls
    from specs.loading.load import TypeCatalogue

STOP = "systemctl disable --now clusterctl-drain clusterctl-agent"

Tell = Callable[[str], None]
"""A callback that receives a progress message for each completed step."""


def open_admin(endpoints: tuple[str, ...], tls: "Tls | None") -> EtcdAdmin:
    """Open an administrative connection with the context's certificate. Raises `Failure`."""
    if tls is None:
        raise Failure("this command needs the administrator's certificate", ExitCode.USAGE)
    try:
        files = [Path(name).read_bytes() for name in (tls.ca, tls.cert, tls.key)]
    except OSError as error:
        raise Failure(f"{error.filename}: {error.strerror}", ExitCode.USAGE) from None
    return EtcdAdmin(endpoints, *files)


@asynccontextmanager
async def pair_change(connection: "Connection") -> AsyncIterator[PairChange]:
    """Yield a `PairChange` that uses the context's certificate. Raises `Failure`."""
    admin = open_admin(connection.settings.endpoints, connection.settings.tls)
    try:
        yield PairChange(connection.store, admin, connection.keys)
    finally:
        await admin.close()


async def leave(
    connection: "Connection", admin: EtcdAdmin, types: "TypeCatalogue", server: str, tell: Tell
) -> int:
    """Remove the server, and return how many members the store has left.

    Raises `Failure` (5) while the server runs something, its agent is connected, or the store needs
    its vote; and `StoreError`.
    """
    record = connection.keys.token(f"server-{server}")
    joined = await connection.store.get(record)
    names = {member.name for member in await admin.members()}
    _, stored = await read_stored_specs(connection)
    ref = Ref("Server", server)
    if joined is None and server not in names and str(ref) not in stored.objects:
        raise Failure(f"there is no server {server}", ExitCode.USAGE, "clusterctl get servers")
    records = await read_run(connection)
    pair = PairChange(connection.store, admin, connection.keys)
    if (before := await pair.read()) is not None:
        pair_requests.refuse(fork_of(before))
    stop = STOP
    if await witness_spec.joined_as_witness(connection, types, server):
        agent = witness_machine.units_of(Layout(witness_of=connection.keys.cluster))[1]
        stop = f"systemctl disable --now {agent}"
    refuse_needed(server, records, stop)
    health = await connection.store.members(timeout_s=connection.settings.timeout_s)
    refuse_last_ca_key(server, records, health, joined=joined is not None)
    left = members_left(server, names, health)
    if str(ref) in stored.objects:
        await _forget_spec(connection, types, ref)
        tell(f"server/{server} was removed from the specs")
    await departed.note(connection.store, connection.keys, [server])
    await admin.remove_user(agent_user(server))
    tell("the server's agent no longer has access to the store")
    await pair_requests.until_done(lambda: pair.release(server), pair_requests.WAIT_S)
    if before is not None and server in before.record.servers:
        tell("the pair has ended, and its spare member was removed from the store")
    addresses: tuple[str, ...] = ()
    with suppress(ValueError):  # a damaged record must not keep a server from leaving
        addresses = ServerRecord.from_bytes(joined.value).addresses if joined else ()
    for member in await admin.members():
        # A member that never started has no name, and would keep any other from joining.
        hosts = {urlsplit(url).hostname for url in member.peer_urls}
        if member.name == server or (not member.name and hosts.intersection(addresses)):
            await admin.remove(member.member_id)
    await pair.forget_join(server)
    if server in names:
        tell(f"the server's etcd member was removed from the store; members left: {left}")
    status = Delete(f"{connection.keys.status}{server}/", prefix=True)
    keys = connection.keys
    run = [keys.cordon(server), keys.hold(server), keys.identity(server), keys.preparation(server)]
    run.append(keys.attributes(server))  # a promotion score must not outlive the server's data
    operations = (status, *(Delete(key) for key in (*run, keys.vote(server), record)))
    await connection.store.commit(Transaction((), operations), timeout_s=5.0)
    if instances := _owned(server, records):
        tell(f"{server} may still run {in_words(instances)}, which you must stop there")
    tell("to join again, the server needs a new token")
    return left


def refuse_needed(server: str, records: StoredRecords, stop: str = STOP) -> None:
    """Raise `Failure` (exit 5) if the cluster still needs the server.

    The error suggests a command.
    """
    # Nothing waits for the instances of a lost server, but a live one must stop them.
    is_live = server in records.sessions
    if owned := [name for name in _owned(server, records) if is_live or not is_instance(name)]:
        text = f"refused: {server} owns {in_words(owned)}"
        raise Failure(text, ExitCode.REFUSED, f"clusterctl drain {server}")
    if records.store_life is not None and server in records.store_life.doubted:
        text = f"refused: {server} may still run groups from before the restore"
        raise Failure(text, ExitCode.REFUSED, f"clusterctl fence confirm {server}")
    if server in records.sessions:
        text = f"refused: {server} has a session, which ends some seconds after its agent stops"
        raise Failure(text, ExitCode.REFUSED, f"on {server}: {stop}; then repeat this command")


def refuse_last_ca_key(
    server: str, records: StoredRecords, health: tuple[MemberHealth, ...], *, joined: bool
) -> None:
    """Raise `Failure` (exit 5) if the leaving server has the only CA key and can still share it.

    Before 0.3.0, servers do not report their keys. In that case the server that created the cluster
    is assumed to have the CA key.
    """
    holders = {name for name, report in records.server_keys.items() if report.can_sign}
    answering = {member.server for member in health if member.reachable}
    holds = server in holders or (not joined and server not in records.server_keys)
    if holds and server in answering and not (holders & answering) - {server}:
        text = f"refused: only {server} holds the CA key"
        raise Failure(text, ExitCode.REFUSED, "on the other servers: clusterctl cluster refresh")


def _owned(server: str, records: StoredRecords) -> list[str]:
    """Return the groups that the server may still be running.

    These are the groups that it has not released, unless the server is proven to be off.
    """
    fence = records.fences.get(server)
    found = []
    for name, own in sorted(records.groups.items()):
        release = records.releases.get(name)
        given_up = release is not None and release.epoch == own.epoch
        proven = fence is not None and fence.proof_for(own.boot_id) is not None
        if own.owner == server and not (given_up or proven):
            found.append(name)
    return found


def members_left(server: str, names: set[str], health: tuple[MemberHealth, ...]) -> int:
    """Return the number of store members without this server.

    Raises `Failure` (exit 5) if too few of the remaining members respond to form a quorum.
    """
    others = [member for member in health if member.server != server]
    answering = sum(member.reachable for member in others)
    if server in names and answering * 2 <= len(others):
        text = (
            f"refused: without {server} the store would lose its quorum: only {answering} of its "
            f"{len(others)} other members answer"
        )
        raise Failure(text, ExitCode.REFUSED, "clusterctl status")
    return len(others)


async def _forget_spec(connection: "Connection", types: "TypeCatalogue", ref: Ref) -> None:
    """Remove the spec, as `clusterctl delete` does.

    Raises `Failure` while another object refers to it.
    """
    from clusterctl.planning.apply import apply_plan, refuse_unconfirmed
    from clusterctl.planning.plan import plan_removal

    plan = await plan_removal(connection, [ref], types)
    refuse_unconfirmed(plan, f"confirm it first: clusterctl delete {ref.short} --yes")
    await apply_plan(connection, plan, author=who(), message=f"{ref.name} leaves the cluster")
