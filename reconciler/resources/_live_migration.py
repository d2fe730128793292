"""Live migration of a virtual machine, on both the source and the destination server.

The destination starts the same machine with its guest paused. The source copies the memory until
little is left, pauses the guest, sends the rest, and then exits. The guest resumes on the
destination only after that server owns the group.

The transfer is encrypted, and both ends present their server certificate: only the group's owner
can send, and only the next owner can receive.
"""

import asyncio
import re
import signal
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Annotated, Any

from pydantic import AfterValidator, Field

from reconciler.plugin import Place
from reconciler.ports.domains import Route
from reconciler.ports.host import HostError, StopPlan
from reconciler.ports.virtual_machines import CERTIFICATES, NextEvent
from specs.declaration import live_field
from specs.document import Model
from specs.scalars import ByteSize, Duration, Name, Port

KILL = StopPlan(signal=signal.SIGKILL, grace_s=0.0)
"""Stop plan that kills QEMU at once.

It is for a QEMU whose guest has migrated away or has not arrived yet, which has nothing to flush.
"""

RECEIVER_WAIT_S = 30.0
"""Timeout for the destination to become ready, while the guest keeps running here.

A destination that runs an older agent version never becomes ready.
"""

FIRST_DOWNTIME_MS = 1
LOW_DOWNTIME_PASSES = 3
"""Number of memory copy passes after which the full `downtime` is allowed.

QEMU pauses the guest as soon as the remaining memory can be sent within the allowed downtime. A
lower limit during the first passes makes that pause shorter.
"""

RETRY_S = 0.1
TELL_EVERY_S = 1.0
UNLIMITED = 1 << 50
SENDER = "sender"
NOT_BEGUN = ("none", "failed", "cancelled")
LIBVIRT_URI = "qemu+tls://{address}/system"
_URI = r"qemu\+(tls|ssh|libssh2?)://([-\w]+@)?[-\w.]*\{(server|address)\}[-\w.:]*/system(\?[!-z]+)?"


def _encrypted(uri: str) -> str:
    if not re.fullmatch(_URI, uri):
        raise ValueError(
            "expected an encrypted connection that names the next server, such as "
            f"{LIBVIRT_URI} or qemu+ssh://{{server}}/system"
        )
    return uri


class Migration(Model):
    """Settings for the live migration of a virtual machine."""

    port: Port = live_field(
        "TCP port on the destination server. Each machine needs its own port.", default=49152
    )
    network: Name | None = live_field(
        "Network over which the guest's memory is sent, encrypted.",
        default=None,
        example="private",
        default_text="the first network, in order of name, that both servers have",
    )
    downtime: Annotated[Duration, Field(ge=0.001, le=60)] = live_field(
        "Maximum time for which the guest is paused while the last of its memory is sent. The "
        "change of ownership adds about 50 ms.",
        default=0.03,
        example="30ms",
    )
    bandwidth: ByteSize = live_field(
        "Bandwidth limit of the migration in bytes per second; 0 means no limit.",
        default=0,
        example="100MiB",
    )
    timeout: Annotated[Duration, Field(ge=1, le=86400)] = live_field(
        "Timeout for the migration. When it expires, the machine is stopped and started on the "
        "destination instead.",
        default=600.0,
        example="10m",
    )
    uri: Annotated[str, AfterValidator(_encrypted)] | None = live_field(
        "For a `domain`: the libvirt URI of the destination server, over TLS or SSH. `{server}` "
        "is replaced by its name, `{address}` by its address in `network`.",
        default=None,
        example="qemu+ssh://{server}/system",
        default_text=LIBVIRT_URI,
    )
    tunnel: bool = live_field(
        "For a `domain`: whether the memory is tunnelled through the connection to `uri`. This is "
        "slower, but needs no `port` and no certificates for QEMU.",
        default=False,
    )

    def route(self, place: Place, target: str) -> Route:
        """Return the libvirt connection settings for migrating a domain to the server `target`.

        Raises `HostError`.
        """
        host = self.host(place, place.server, target)
        uri = (self.uri or LIBVIRT_URI).replace("{server}", target).replace("{address}", host)
        receiver = "" if self.tunnel else f"{host}:{self.port}"
        return Route(target, uri, receiver, self.downtime, self.bandwidth)

    def address(self, place: Place, source: str, target: str) -> str:
        """Return the address, in QEMU's syntax, where `target` accepts a migration from `source`.

        Raises `HostError`.
        """
        return f"tcp:{self.host(place, source, target)}:{self.port}"

    def host(self, place: Place, source: str, target: str) -> str:
        """Return the address of `target` in URI syntax. Raises `HostError`."""
        servers = place.servers()
        theirs = servers.get(target, {})
        common = sorted(set(servers.get(source, {})) & set(theirs))
        if self.network:
            common = [name for name in common if name == self.network]
        if not common:
            raise HostError(f"{source} and {target} have no network in common for the migration")
        host = theirs[common[0]]
        return f"[{host}]" if ":" in host else host


async def send(place: Place, plan: Migration, to: str, tell: Callable[[str], None]) -> None:
    """Copy the running machine to another server. Return once it has arrived there completely.

    The guest is paused at that point. Raises `HostError` if the migration failed; the guest then
    keeps running here.
    """
    machines, name = place.host.virtual_machines, place.name
    # The return path lets the destination confirm that it has loaded the whole state.
    wanted = _on("return-path", "auto-converge", "events")
    await machines.ask(name, "migrate-set-capabilities", wanted)
    limits = {"downtime-limit": FIRST_DOWNTIME_MS}
    limits["max-bandwidth"] = plan.bandwidth or UNLIMITED
    await machines.ask(name, "migrate-set-parameters", limits)
    try:
        await machines.load_certificates(name, "client")
        peer = {"tls-creds": CERTIFICATES, "tls-hostname": to}
        await machines.ask(name, "migrate-set-parameters", peer)
        async with asyncio.timeout(plan.timeout):
            await _connect(place, plan.host(place, place.server, to).strip("[]"), plan.port)
            # Do this only now, because each connection attempt emits its own events.
            async with machines.listen(name) as next_event:
                await _until_copied(
                    place, plan, next_event, lambda done: tell(f"{done} copied to {to}")
                )
    except BaseException as error:  # also when it is cancelled
        with suppress(HostError):
            await machines.ask(name, "migrate_cancel")
            await machines.unload_certificates(name)
        if isinstance(error, TimeoutError):
            raise HostError(f"the live migration took longer than {plan.timeout:g} s") from None
        raise


async def _connect(place: Place, host: str, port: int) -> None:
    """Start the migration as soon as the destination is listening."""
    deadline = place.clock.now() + RECEIVER_WAIT_S
    reasons: dict[str, None] = {}  # in order, each one once
    while reason := await _begin(place, host, port):
        reasons[reason] = None
        if place.clock.now() > deadline:
            raise HostError(f"the destination server is not ready: {'; '.join(reasons)}")
        await place.clock.sleep(RETRY_S)


async def _begin(place: Place, host: str, port: int) -> str:
    """Try once to start the migration. Return the reason for a failure, or ""."""
    machines = place.host.virtual_machines
    try:
        uri = await machines.connect(place.name, host, port)
    except HostError as error:
        return str(error)
    await machines.ask(place.name, "migrate", {"uri": uri})
    while (found := await _progress(place)).get("status") == "setup":
        await place.clock.sleep(RETRY_S / 10)
    if found.get("status") not in NOT_BEGUN:
        return ""
    return str(found.get("error-desc", "no reason was given"))


async def _until_copied(
    place: Place, plan: Migration, next_event: NextEvent, tell: Callable[[str], None]
) -> None:
    """Wait until the migration is complete. The guest is paused at that point."""
    while True:
        found = await _progress(place)
        status, memory = found.get("status"), found.get("ram", {})
        if total := int(memory.get("total", 0)):
            tell(f"{100 - 100 * int(memory['remaining']) // total} % of the guest's memory is")
        if status == "active" and memory.get("dirty-sync-count", 0) > LOW_DOWNTIME_PASSES:
            allowed = {"downtime-limit": round(plan.downtime * 1000)}
            await place.host.virtual_machines.ask(place.name, "migrate-set-parameters", allowed)
        with suppress(TimeoutError):
            async with asyncio.timeout(TELL_EVERY_S):
                while status not in (*NOT_BEGUN, "completed"):
                    event = await next_event()
                    status = event.get("data", {}).get("status", status)
        if status == "completed":
            return
        if status in NOT_BEGUN:
            why = (await _progress(place)).get("error-desc", "no reason was given")
            raise HostError(f"the live migration failed: {why}")


async def _progress(place: Place) -> Mapping[str, Any]:
    found: Mapping[str, Any] = await place.host.virtual_machines.ask(place.name, "query-migrate")
    return found


async def receive(place: Place, plan: Migration, owner: str) -> None:
    """Make the destination QEMU listen for the migration, accepting only `owner` as the source."""
    machines, name = place.host.virtual_machines, place.name
    # Without `late-block-activate` QEMU would lock the images before its server has the group.
    await machines.ask(name, "migrate-set-capabilities", _on("return-path", "late-block-activate"))
    await machines.load_certificates(name, "server")
    sender = {"qom-type": "authz-simple", "id": SENDER, "identity": f"CN=server-{owner}"}
    await machines.ask(name, "object-add", sender)
    peer = {"tls-creds": CERTIFICATES, "tls-authz": SENDER}
    await machines.ask(name, "migrate-set-parameters", peer)
    uri = plan.address(place, owner, place.server)
    await machines.ask(name, "migrate-incoming", {"uri": uri})


def _on(*capabilities: str) -> dict[str, Any]:
    return {"capabilities": [{"capability": name, "state": True} for name in capabilities]}
