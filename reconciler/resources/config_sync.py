"""Configuration files that follow their group from server to server."""

import asyncio
from contextlib import suppress
from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, field_validator, model_validator

from reconciler.config_sync.archive import ArchiveError, Overtaken
from reconciler.config_sync.manifest import Format, Selection, is_within
from reconciler.decide.records.readiness import LackCode, ReadinessWarning
from reconciler.plugin import Place, Site, StartLevel, type_field
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.driver import Permit, ResourceError
from reconciler.ports.host import HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Sample
from reconciler.ports.store import Denied, Indeterminate, StoreError, Unavailable
from reconciler.resources._checks import Line, OwnPath, lacking, refuse_newer
from reconciler.resources._claimed import Claimed, claim_of
from reconciler.resources._synchronising import (
    FAILURES,
    Synchroniser,
    archive_of,
    conflict_warnings,
    explained,
    paths_in,
    record_clean_stop,
    update_baseline,
)
from specs.declaration import live_field
from specs.document import Model
from specs.resource import Use

LAST_PUBLICATION_S = 5.0
RETRY_S = 0.1
_SUFFIXES: dict[str, Format] = {
    "ini": "ini",
    "cnf": "ini",
    "yaml": "yaml",
    "yml": "yaml",
    "json": "json",
}
_EACH_SERVERS_OWN = (
    "/etc/clusterctl",
    "/var/lib/clusterctl",
    "/run/clusterctl",
    "/proc",
    "/sys",
    "/dev",
)


class SyncedPath(Model):
    """A file, a folder with all its contents, or individual keys of a file."""

    path: OwnPath = live_field("The file or folder.", example="/etc/shop")
    exclude: Annotated[tuple[Line, ...], Field(max_length=50)] = live_field(
        "Patterns of names, or of paths inside the folder, that are not synchronised.",
        default=(),
        example=["*.log", "conf.d/local.conf"],
    )
    keys: Annotated[tuple[Line, ...], Field(max_length=50)] = live_field(
        "Synchronise only these keys of the file: SECTION/NAME in INI, a path of names in YAML "
        "and JSON, with ~1 for a slash inside a name. The rest of the file stays local to each "
        "server.",
        default=(),
        example=["mysqld/max_connections"],
        default_text="the whole file",
    )
    format: Format | None = live_field(
        "Format of the files. A file that is not valid in this format is not published.",
        default=None,
        example="ini",
        default_text="with `keys`, the file's suffix selects the format; otherwise files are not "
        "checked",
    )

    @field_validator("path")
    @classmethod
    def _may_be_shared(cls, path: str) -> str:
        for own in _EACH_SERVERS_OWN:
            if is_within(path, (own,)) or is_within(own, (path,)):
                raise ValueError(f"{own} is specific to each server and cannot be synchronised")
        return path

    @field_validator("exclude")
    @classmethod
    def _relative(cls, patterns: tuple[str, ...]) -> tuple[str, ...]:
        if any(pattern.startswith(("/", "./")) for pattern in patterns):
            raise ValueError("write patterns relative to the folder, such as conf.d/local.conf")
        return tuple(pattern.rstrip("/") for pattern in patterns)

    @model_validator(mode="after")
    def _keys_fit(self) -> Self:
        if self.keys and self.exclude:
            raise ValueError("give either keys, for a file, or exclude, for a folder")
        if self.keys and self._format is None:
            raise ValueError("keys need a format: ini, yaml or json")
        for key in self.keys:
            if "" in key.split("/") or (self._format == "ini" and key.count("/") > 1):
                raise ValueError(f"{key!r} is not a key such as section/name")
        _require_apart(list(self.keys))
        return self

    @property
    def _format(self) -> Format | None:
        return self.format or (_SUFFIXES.get(self.path.rpartition(".")[2]) if self.keys else None)

    def selection(self) -> Selection:
        return Selection(path=self.path, exclude=self.exclude, keys=self.keys, format=self._format)


def _require_apart(paths: list[str]) -> None:
    for number, path in enumerate(paths):
        if is_within(path, paths[:number] + paths[number + 1 :]):
            raise ValueError(f"{path} is listed twice, or lies inside another entry")


class ConfigSync(Claimed):
    """Files, folders and single keys, kept in the store and restored where the group starts.

    Edit them on the server that runs the group: each change becomes a version, with owner, mode and
    extended attributes. The first version is taken from the first server that runs the group. A
    start writes the newest version before the workload runs. A file that has changed only on that
    server, for example by a package update, is kept and published. If it has also changed in the
    store, the start saves a copy, replaces the file and warns. `clusterctl config` lists, compares
    and restores versions.

    A file that is being written, is not valid in its `format`, or is larger than 1MiB is not
    published, and the store keeps its previous version. One resource holds at most 1000 files and
    4MiB; beyond that, new files are not synchronised.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: shop-settings}
    spec:
      group: shop
      type: config-sync
      paths:
        - {path: /etc/shop, exclude: ["*.log"]}
        - {path: /etc/mysql/conf.d/shop.cnf, keys: [mysqld/max_connections]}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("regsync",)
    level: ClassVar[StartLevel] = StartLevel.CONFIG

    type: Literal["config-sync"] = type_field("config-sync", aliases, impact="resource")
    paths: Annotated[tuple[SyncedPath, ...], Field(min_length=1, max_length=200)] = live_field(
        "Paths to synchronise. The initial content of a new path is taken from the server that "
        "runs the group.",
        example=[{"path": "/etc/shop"}],
    )
    versions: int = live_field(
        "Versions to keep; fewer if their changes add up to more than 8MiB.",
        default=20,
        ge=2,
        le=100,
    )

    @model_validator(mode="after")
    def _paths_are_apart(self) -> Self:
        _require_apart([one.path for one in self.paths])
        return self

    def uses(self) -> tuple[Use, ...]:
        return tuple(
            Use("paths", one.path, below=(n, "path"), restored=not one.keys)
            for n, one in enumerate(self.paths)
        )

    def restores(self, path: str) -> bool:
        return any(one.covers(path) for one in self._selections)

    async def readiness(self, place: Place) -> StartCheck:
        archive, files = archive_of(place), place.host.config_files
        try:
            await archive.check_access()
            await archive.refresh()
            version = await archive.newest()
            tracked = paths_in(version, await files.baseline(place.name, self._selections))
            scan = await files.scan(self._selections, None, tracked)
            conflicts = await files.conflicts(place.name, self._selections)
        except (Denied, ArchiveError, HostError) as error:
            return lacking(explained(error))
        except StoreError as error:
            raise HostError(explained(error)) from error
        if claim_of(place) is None:
            # A standby that never ran the group must recognise later changes of its files, too.
            await update_baseline(place, scan, archive, is_owner=False)
        names = {(LackCode.USER, e.user) for e in version.entries}
        names |= {(LackCode.USER_GROUP, e.group) for e in version.entries}
        needs = (Need(code, name) for code, name in sorted(names) if name and not name.isdecimal())
        found = await place.look_for(*needs)
        texts = conflict_warnings(conflicts)
        warnings = tuple(ReadinessWarning(code="config-conflict", text=text) for text in texts)
        found += StartCheck(looked=conflicts.looked, warnings=warnings)
        for path in (one.path for one in self.paths if one.keys):
            found += StartCheck(looked=(path,))
            is_damaged = path in scan.skipped and path not in scan.unsupported
            if is_damaged and not is_within(path, place.mount_points):
                found += lacking(f"keys cannot be set in {path}: {scan.skipped[path]}")
        return found

    async def activate(self, place: Place, permit: Permit) -> None:
        claim = claim_of(place)
        refuse_newer(claim.epoch if claim else None, permit.epoch)
        if claim is not None and claim.epoch == permit.epoch:
            return  # what changed while no agent ran is newer than the store
        files = self._synchroniser(place, permit.epoch)
        while True:
            try:
                await files.restore(permit)
                break
            except (Unavailable, Indeterminate, Overtaken):
                # The store may be electing its leader. The permit and the start timeout limit the
                # retries.
                await place.clock.sleep(RETRY_S)
                permit.check()
            except FAILURES as error:
                raise ResourceError(explained(error)) from error
        with suppress(*FAILURES):  # the upkeep tries again, and reports it
            await files.publish()
        held = files.restored.model_dump_json()
        place.host.claims.put(place.name, ResourceClaim(permit.epoch, started=True, held=held))

    async def keep(self, place: Place, permit: Permit) -> None:
        await self._synchroniser(place, permit.epoch).follow(permit)

    async def deactivate(self, place: Place, epoch: int) -> None:
        """Save the workload's last file changes in the store.

        Errors do not fail the stop, because a failed stop would reset the server.
        """
        claim = claim_of(place)
        if claim is None or claim.epoch > epoch:
            return
        try:
            async with asyncio.timeout(min(LAST_PUBLICATION_S, self.stop_timeout / 2)):
                problem = await self._publish_last(place, claim.epoch)
        except (*FAILURES, TimeoutError) as error:
            problem = f"the last changes may be missing: {explained(error) or 'no answer in time'}"
        if problem:
            place.events.emit("config_not_published", resource=place.name, reason=problem)
        with suppress(TimeoutError):
            async with asyncio.timeout(min(LAST_PUBLICATION_S, self.stop_timeout / 4)):
                await record_clean_stop(place, self._selections)
        await place.host.claims.drop(place.name)

    async def health(self, site: Site, name: str, timeout_s: float) -> Sample:  # noqa: ARG002
        claim, changed = site.host.claims.all().get(name), site.host.claims.changed
        if claim is None:
            return Sample(False, f"{name} is not running on this server", changed=changed)
        reason = claim.problem or "all file changes are saved in the store"
        return Sample(True, reason, warning=bool(claim.problem), changed=changed)

    async def _publish_last(self, place: Place, epoch: int) -> str:
        while True:
            with suppress(Overtaken):  # by the write of the upkeep that was just cancelled
                return await self._synchroniser(place, epoch).publish()

    @property
    def _selections(self) -> tuple[Selection, ...]:
        return tuple(one.selection() for one in self.paths)

    def _synchroniser(self, place: Place, epoch: int) -> Synchroniser:
        return Synchroniser(place, self._selections, self.versions, epoch)
