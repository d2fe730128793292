"""Both halves of a live migration: the server that sends a machine, and the one that receives it.

The receiving server starts the same machine without letting its guest run. The sending one copies
the memory until little is left, pauses the guest, and sends the rest. Then its QEMU ends. The other
one runs on only after its server got the group.

The copy is encrypted, and both ends show the certificate of their server: only the server that owns
the group can send, and only the one that gets it can receive.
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
"""A machine that was copied, or that only receives, has nothing to write any more."""

RECEIVER_WAIT_S = 30.0
"""How long the other server has to get ready, while the guest runs on here. An agent of an older
version never does."""

FIRST_DOWNTIME_MS = 1
PATIENT_PASSES = 3
"""QEMU pauses a guest as soon as the rest fits into the downtime, although one more pass would
leave almost nothing of a calm guest. So `downtime` is allowed only after these passes."""

AGAIN_S = 0.1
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
    """How a virtual machine is copied to another server while it runs."""

    port: Port = live_field(
        "TCP port of the receiving server; each machine needs its own.", default=49152
    )
    network: Name | None = live_field(
        "Network that carries the memory of the guest, encrypted.",
        default=None,
        example="private",
        default_text="the first that both servers have, by name",
    )
    downtime: Annotated[Duration, Field(ge=0.001, le=60)] = live_field(
        "Time for which the guest may be paused while the rest of its memory is sent. "
        "The change of its server adds some 50 ms.",
        default=0.03,
        example="30ms",
    )
    bandwidth: ByteSize = live_field(
        "Bytes a second that the copy may use; 0 is no limit.", default=0, example="100MiB"
    )
    timeout: Annotated[Duration, Field(ge=1, le=86400)] = live_field(
        "Time that the copy may take. Then the machine is stopped and started instead.",
        default=600.0,
        example="10m",
    )
    uri: Annotated[str, AfterValidator(_encrypted)] | None = live_field(
        "For a `domain`: how libvirt reaches the libvirt of the next server, over TLS or SSH. "
        "`{server}` stands for its name, `{address}` for its address in `network`.",
        default=None,
        example="qemu+ssh://{server}/system",
        default_text=LIBVIRT_URI,
    )
    tunnel: bool = live_field(
        "For a `domain`: whether the memory goes through the connection to `uri`. That is slower, "
        "but needs no `port`, and no certificates for QEMU.",
        default=False,
    )

    def route(self, place: Place, target: str) -> Route:
        """Return how libvirt sends a domain from this server to `target`. Raises `HostError`."""
        host = self.host(place, place.server, target)
        uri = (self.uri or LIBVIRT_URI).replace("{server}", target).replace("{address}", host)
        receiver = "" if self.tunnel else f"{host}:{self.port}"
        return Route(target, uri, receiver, self.downtime, self.bandwidth)

    def address(self, place: Place, source: str, target: str) -> str:
        """Return where `target` receives machines of `source`, as QEMU writes it.

        Raises `HostError`.
        """
        return f"tcp:{self.host(place, source, target)}:{self.port}"

    def host(self, place: Place, source: str, target: str) -> str:
        """Return the address of `target`, as a URI has it. Raises `HostError`."""
        servers = place.servers()
        theirs = servers.get(target, {})
        common = sorted(set(servers.get(source, {})) & set(theirs))
        if self.network:
            common = [name for name in common if name == self.network]
        if not common:
            raise HostError(f"{source} and {target} have no network in common for it")
        host = theirs[common[0]]
        return f"[{host}]" if ":" in host else host


async def send(place: Place, plan: Migration, to: str, tell: Callable[[str], None]) -> None:
    """Copy the running machine to another server. Return once it has arrived there completely.

    Its guest is paused then. Raises `HostError` if it did not arrive: then it runs on here.
    """
    machines, name = place.host.virtual_machines, place.name
    # The return path tells this side that the other one has understood everything.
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
            # Not earlier: each try to connect has events of its own.
            async with machines.listen(name) as next_event:
                await _until_copied(
                    place, plan, next_event, lambda done: tell(f"{done} copied to {to}")
                )
    except BaseException as error:  # also when it is cancelled
        with suppress(HostError):
            await machines.ask(name, "migrate_cancel")
            await machines.unload_certificates(name)
        if isinstance(error, TimeoutError):
            raise HostError(f"the copy took longer than {plan.timeout:g} s") from None
        raise


async def _connect(place: Place, host: str, port: int) -> None:
    """Begin the copy as soon as the other server waits for it."""
    deadline = place.clock.now() + RECEIVER_WAIT_S
    reasons: dict[str, None] = {}  # in order, each one once
    while reason := await _begin(place, host, port):
        reasons[reason] = None
        if place.clock.now() > deadline:
            raise HostError(f"the other server is not ready: {'; '.join(reasons)}")
        await place.clock.sleep(AGAIN_S)


async def _begin(place: Place, host: str, port: int) -> str:
    """Try once to begin the copy. Return why it has not begun, or ""."""
    machines = place.host.virtual_machines
    try:
        uri = await machines.connect(place.name, host, port)
    except HostError as error:
        return str(error)
    await machines.ask(place.name, "migrate", {"uri": uri})
    while (found := await _progress(place)).get("status") == "setup":
        await place.clock.sleep(AGAIN_S / 10)
    if found.get("status") not in NOT_BEGUN:
        return ""
    return str(found.get("error-desc", "no reason was given"))


async def _until_copied(
    place: Place, plan: Migration, next_event: NextEvent, tell: Callable[[str], None]
) -> None:
    """Return at the moment when the copy is complete: its guest is paused."""
    while True:
        found = await _progress(place)
        status, memory = found.get("status"), found.get("ram", {})
        if total := int(memory.get("total", 0)):
            tell(f"{100 - 100 * int(memory['remaining']) // total} % of its memory is")
        if status == "active" and memory.get("dirty-sync-count", 0) > PATIENT_PASSES:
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
            raise HostError(f"the copy failed: {why}")


async def _progress(place: Place) -> Mapping[str, Any]:
    found: Mapping[str, Any] = await place.host.virtual_machines.ask(place.name, "query-migrate")
    return found


async def receive(place: Place, plan: Migration, owner: str) -> None:
    """Let the machine that was started for it wait for its memory, which only `owner` may send."""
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
