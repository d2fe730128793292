"""Mounts a network file system on the server that runs the group."""

import re
from contextlib import suppress
from dataclasses import replace
from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, field_validator, model_validator

from reconciler.decide.records.readiness import LackCode
from reconciler.first_of import first_of
from reconciler.plugin import Place, Site, StartLevel, type_field
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.driver import Observation, Permit, PermitExpired, ResourceError, ResourceState
from reconciler.ports.host import HostError, RunnerState, StopPlan, Workload
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Sample
from reconciler.ports.remote_mounts import MountAnswer
from reconciler.ports.strays import Stray
from reconciler.resources._checks import (
    Line,
    OwnPath,
    check_secrets,
    lacking,
    read_secret,
    refuse_newer,
)
from reconciler.resources._claimed import Claimed, claim_of, note_problem
from reconciler.resources._program import ended
from reconciler.resources._release import release_share, separate_mount
from reconciler.secret_source import SecretSource
from specs.declaration import live_field, resource_field
from specs.program import DEFAULT_PATH, VariableName
from specs.resource import ResourceSpec, Use

CONNECT_S = 3.0
POLL_INTERVAL_S = 10.0
LOOK_EVERY_S = POLL_INTERVAL_S  # released name
_SOURCES = {
    "nfs": (r"(?:\[([^\]]+)\]|([^:/\s]+)):/.*", "SERVER:/PATH", 2049),
    "cifs": (r"//(?:\[([^\]]+)\]|([^/\s]+))/.+", "//SERVER/SHARE", 445),
}
_REFUSED_OPTIONS = {
    **dict.fromkeys(
        ("pass", "pass2", "passwd", "password", "password2"),
        "the password would be readable in the spec: use `password`",
    ),
    "bg": "the mount could complete after the group has left the server",
    **dict.fromkeys(("remount", "bind", "rbind", "move"), "it reuses an existing mount"),
}


class NasMount(Claimed):
    """An NFS export, a CIFS share or a FUSE file system, mounted where the group runs.

    Every operation that may hang runs in a child process with a timeout. A mount that has become
    stale, or whose FUSE program has died, is mounted again. A file system that somebody else has
    mounted on the directory is never taken over or unmounted.

    The stop flushes all data, ends the programs that still use the directory, and unmounts it. If
    the file server does not answer, the unmount is forced, and as a last resort done lazily.
    Unflushed data is then lost, or arrives late. Set `exclusive` if that would corrupt the data.

    Copies of the mount in other mount namespaces are removed too. If one remains, the stop of an
    `exclusive` share fails. A separate writable mount of such a share is reported as a possible
    stray instance. That mount is left in place, unless it cannot be distinguished from a copy of
    the cluster's mount.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: shop-pictures}
    spec:
      group: shop
      type: nas-mount
      fileSystem: nfs
      source: 10.77.2.50:/export/pictures
      mountPoint: /var/lib/shop/pictures
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("nas",)
    level: ClassVar[StartLevel] = StartLevel.DISK

    type: Literal["nas-mount"] = type_field("nas-mount", aliases, impact="resource")
    file_system: str = resource_field(
        "nfs, cifs, or fuse.PROGRAM such as fuse.sshfs.", default="nfs", example="cifs"
    )
    source: Annotated[Line, Field(min_length=1)] = resource_field(
        "SERVER:/PATH for NFS, //SERVER/SHARE for CIFS, or what the FUSE program takes.",
        example="10.77.2.50:/export/pictures",
    )
    mount_point: OwnPath = resource_field(
        "Directory that the file system is mounted on. It is created if it is missing.",
        example="/srv/pictures",
    )
    options: Line = resource_field(
        "Mount options, separated by commas.", default="", example="vers=4.2,noatime"
    )
    user: Annotated[Line, Field(pattern=r"^[^,%]+$")] | None = resource_field(
        "User on the CIFS server.", default=None, example="shop", default_text="a guest"
    )
    password: SecretSource | None = live_field(
        "Source of that user's password.",
        default=None,
        example={"file": "/etc/clusterctl/secrets/nas"},
    )
    secret_env: dict[VariableName, SecretSource] = live_field(
        "Secret environment variables for a FUSE program, each with the source of its value.",
        default_factory=dict,
        example={"AWS_SECRET_ACCESS_KEY": {"file": "/etc/clusterctl/secrets/bucket"}},
    )
    exclusive: bool = live_field(
        "Whether a late write from the previous owner would corrupt the data, as with a database. "
        "If true, a mount that cannot be flushed fails its stop, which resets the server.",
        default=False,
    )

    @field_validator("file_system")
    @classmethod
    def _known_kind(cls, text: str) -> str:
        if text not in _SOURCES and not re.fullmatch(r"fuse\.[A-Za-z0-9][\w.-]*", text):
            raise ValueError(f"{text[:60]!r} is not nfs, cifs or fuse.PROGRAM")
        return text

    @field_validator("source")
    @classmethod
    def _no_password(cls, text: str) -> str:
        if re.search(r"//[^/:@]*:[^/]*@", text):
            raise ValueError(
                "a password here would be readable in the spec: use `password` or `secretEnv`"
            )
        return text

    @field_validator("options")
    @classmethod
    def _safe_options(cls, text: str) -> str:
        for name, value in _by_name(text).items():
            if name in _REFUSED_OPTIONS:
                raise ValueError(f"option {name} is refused, because {_REFUSED_OPTIONS[name]}")
            if name in ("user", "username") and "%" in value:
                raise ValueError(f"a password is refused, because {_REFUSED_OPTIONS['password']}")
            if name == "port" and not (value.isdecimal() and int(value) < 2**16):
                raise ValueError("option port must be a number up to 65535")
        return text

    @model_validator(mode="after")
    def _fields_fit(self) -> Self:
        form, shown, _ = _SOURCES.get(self.file_system, (".+", "a name", 0))
        if not re.fullmatch(form, self.source) or self.source.startswith("-"):
            raise ValueError(f"source must be {shown} for fileSystem {self.file_system}")
        if (self.user or self.password) and self.file_system != "cifs":
            raise ValueError("user and password are for fileSystem cifs only")
        if (self.user is None) != (self.password is None):
            raise ValueError("give user and password together")
        return self

    @property
    def one_writer(self) -> bool:
        return self.exclusive

    def uses(self) -> tuple[Use, ...]:
        return (Use("mountPoint", self.mount_point),)

    def why_only_once(self) -> str:
        return (
            "only a mount with `exclusive: false` can be on every server" if self.exclusive else ""
        )

    async def observe(self, place: Place) -> Observation:
        found, claim = await super().observe(place), claim_of(place)
        if claim is None or not claim.started:
            return found
        if place.host.remote_mounts.mounted(self.mount_point) is None:
            reason = f"{self.mount_point} was unmounted"
            return Observation(ResourceState.PARTIAL, reason, claim.epoch)
        return replace(found, state=ResourceState.FAILED) if claim.problem else found

    async def prepare(self, place: Place) -> None:
        await place.host.runners.prepare()

    async def readiness(self, place: Place) -> StartCheck:
        kind, _, program = self.file_system.partition(".")
        names = (f"mount.{kind}", program) if program else (f"mount.{kind}",)
        programs = (Need(LackCode.PROGRAM, name, compared=True) for name in names)
        found = await place.look_for(Need(LackCode.FILE_SYSTEM, kind), *programs)
        found += check_secrets(self._secrets.values())
        obstacle = await self._obstacle(place)
        return found + lacking(obstacle) if obstacle else found

    async def activate(self, place: Place, permit: Permit) -> None:
        host, found = place.host, await self.observe(place)
        refuse_newer(found.epoch, permit.epoch)
        claim = ResourceClaim(permit.epoch, mount_point=self.mount_point, exclusive=self.exclusive)
        if (found.state, found.epoch) != (ResourceState.ACTIVE, permit.epoch):
            workload = self._workload()
            permit.check()
            await self.deactivate(place, permit.epoch)
            if obstacle := await self._obstacle(place):
                raise ResourceError(obstacle)
            await host.remote_mounts.make_mount_point(self.mount_point)
            host.claims.put(place.name, claim)
            try:
                await self._mount(place, workload, permit)
            except (PermitExpired, HostError):
                await self.deactivate(place, permit.epoch)
                raise
        host.claims.put(place.name, replace(claim, started=True))

    async def give_up(self, place: Place, epoch: int) -> str:
        await place.host.runners.kill(place.name, epoch)
        return f"; {self.source} does not answer" if claim_of(place) else ""

    async def deactivate(self, place: Place, epoch: int) -> None:
        host, claim = place.host, claim_of(place)
        if claim is None or claim.epoch > epoch:
            return
        if not claim.started:  # a mount that is under way could succeed after the unmount
            await host.runners.kill(place.name, epoch)
        directory, lazy = claim.mount_point or self.mount_point, not self.exclusive
        reason = await host.remote_mounts.unmount(directory, self.stop_timeout * 0.7, lazy=lazy)
        if reason:
            place.events.emit("mount_detached", resource=place.name, reason=reason)
        source = self.source if claim.started else ""
        await release_share(place, directory, source, self.stop_timeout, exclusive=self.exclusive)
        plan = StopPlan(grace_s=0.0 if reason else self.stop_timeout * 0.2)
        await host.runners.stop(place.name, epoch, plan)
        await host.claims.drop(place.name)

    async def find_stray(self, place: Place) -> Stray | None:
        """Report a mount on a standby server, but only if the share is `exclusive`.

        Other shares may be mounted on any server.
        """
        if not self.exclusive:
            return None
        source = place.host.remote_mounts.mounted(self.mount_point) or ""
        if source.rstrip("/") != self.source.rstrip("/"):
            return await separate_mount(place, self.source)
        return Stray(f"{source} is mounted on {self.mount_point}")

    async def stop_stray(self, place: Place, permit: Permit) -> None:
        if (stray := await self.find_stray(place)) is not None and stray.certain:
            permit.check()
            limit_s = self.stop_timeout * 0.7
            await place.host.remote_mounts.unmount(self.mount_point, limit_s, lazy=False)
            await release_share(place, self.mount_point, self.source, limit_s, exclusive=True)

    def shares_instance_with(self, other: ResourceSpec) -> bool:
        return isinstance(other, NasMount) and other.mount_point == self.mount_point

    async def changed(self, place: Place) -> None:
        await first_of(place.host.volumes.changed(), place.host.claims.changed())

    async def keep(self, place: Place, permit: Permit) -> None:  # noqa: ARG002 - it only looks
        while True:
            await place.clock.sleep(POLL_INTERVAL_S)
            with suppress(HostError):  # not being able to look says nothing of the mount
                answer, reason = await place.host.remote_mounts.ask(
                    self.mount_point, POLL_INTERVAL_S
                )
                note_problem(place, reason if answer is MountAnswer.DEAD else "")

    async def health(self, site: Site, name: str, timeout_s: float) -> Sample:  # noqa: ARG002
        mounts, changed = site.host.remote_mounts, site.host.volumes.changed
        if mounts.mounted(self.mount_point) is None:
            return Sample(False, f"nothing is mounted on {self.mount_point}", changed=changed)
        answer, reason = await mounts.ask(self.mount_point, timeout_s * 0.9)
        return Sample(answer is MountAnswer.WORKS, reason, changed=changed)

    async def _mount(self, place: Place, workload: Workload, permit: Permit) -> None:
        runners = place.host.runners
        await runners.start(place.name, workload, permit)
        while (view := await runners.observe(place.name)).state is RunnerState.RUNNING:
            await runners.changed(place.name, RunnerState.RUNNING)
        if view.exit_code != 0 or place.host.remote_mounts.mounted(self.mount_point) is None:
            output = runners.log_tail(place.name)
            lines = [line for line in output.splitlines() if line.strip() and "dmesg" not in line]
            reason = lines[-1][:200] if lines else f"mount {ended(view.exit_code)}"
            raise HostError(f"{self.source} cannot be mounted: {reason}", output)
        permit.check()

    async def _obstacle(self, place: Place) -> str:
        """Return why a mount would currently fail or hang, or ""."""
        other = place.host.remote_mounts.mounted(self.mount_point)
        if other is not None and claim_of(place) is None:
            return f"somebody else has mounted {other} on {self.mount_point}"
        server = self._server()
        if server is not None and not await place.host.network.accepts(*server, CONNECT_S):
            return f"file server {server[0]} accepts no connection on port {server[1]}"
        return ""

    def _server(self) -> tuple[str, int] | None:
        """Return the file server with its TCP port, if these are known."""
        options = _by_name(self.options)
        is_tcp = options.get("proto", "tcp").startswith("tcp") and not {"udp", "rdma"} & {*options}
        if self.file_system not in _SOURCES or not is_tcp:
            return None
        form, _, usual = _SOURCES[self.file_system]
        port = int(options.get("port", usual))
        return (options.get("ip") or re.sub(form, r"\1\2", self.source), port) if port else None

    @property
    def _secrets(self) -> dict[str, SecretSource]:
        return {**self.secret_env, **({"PASSWD": self.password} if self.password else {})}

    def _workload(self) -> Workload:
        options = [self.options] if self.options else []
        if self.user:
            options.append(f"username={self.user}")
        elif self.file_system == "cifs" and not {"credentials", "sec"} & {*_by_name(self.options)}:
            options.append("guest")  # or it would ask for a password
        command = ["mount", "-t", self.file_system, *(["-o", ",".join(options)] if options else [])]
        secrets = {name: read_secret(source) for name, source in self._secrets.items()}
        return Workload(
            (*command, self.source, self.mount_point),
            {"PATH": DEFAULT_PATH, **secrets},
            keep_after_exit=True,
            secrets=tuple(secrets.values()),
        )


def _by_name(options: str) -> dict[str, str]:
    parts = (option.strip().partition("=") for option in options.split(","))
    return {name: value for name, _, value in parts}
