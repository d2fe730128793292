"""Servers that share a store in memory, and take turns with one real folder."""

from dataclasses import replace
from pathlib import Path

from reconciler.adapters.linux.config_files.files import LinuxConfigFiles
from reconciler.binding import BoundDriver
from reconciler.config_sync.archive import ConfigArchive
from reconciler.decide.keys import Keys
from reconciler.decide.records import Ownership
from reconciler.ports.store import Put, Store, Transaction
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit
from tests.support.services.bed import resource

KEYS = Keys("demo")


class Servers:
    def __init__(self, directory: Path, store: Store) -> None:
        self.folder, self.store, self.epoch = directory / "etc", store, 0
        self.folder.mkdir()
        self._drivers: list[BoundDriver] = []
        self._server, self.name = "", "one"
        self.files_keys: list[str] = []

    def switch_to(self, server: str) -> None:
        """Show the files and state of this server. Until then, each start is on a new server."""
        self.folder.rename(self.folder.with_name(f"etc-{self._server}"))
        own, self._server = self.folder.with_name(f"etc-{server}"), server
        own.mkdir(exist_ok=True)
        own.rename(self.folder)

    def write(self, **files: str) -> None:
        for name, text in files.items():
            (self.folder / name).write_text(text)

    def files(self) -> dict[str, str]:
        return {path.name: path.read_text() for path in self.folder.rglob("*") if path.is_file()}

    async def next_owner(self, **path: object) -> BoundDriver:
        """Give the group to a server on which nothing runs."""
        self.epoch += 1
        record = Ownership(group="web", epoch=self.epoch, owner="n1")
        await self.store.commit(Transaction((), (Put(KEYS.group("web"), record.to_bytes()),)))
        host = MemoryHost()
        host.config_files = LinuxConfigFiles(
            self.folder.with_name(f"state-{self._server or self.epoch}")
        )
        spec = resource(
            "config-sync", self.name, paths=[{"path": str(self.folder), **path}], versions=3
        )
        driver = driver_of(spec, host)
        driver.place = replace(driver.place, archive=self.open)
        self._drivers.append(driver)
        return driver

    async def start(self, *, watching: bool = False, **path: object) -> BoundDriver:
        driver = await self.next_owner(**path)
        await driver.activate(permit(self.epoch))
        if not watching:
            await driver.close()
        return driver

    async def change(self, **files: str) -> None:
        """Start, write the files, and stop."""
        driver = await self.start()
        self.write(**files)
        await driver.deactivate(self.epoch)

    def open(self, name: str) -> ConfigArchive:
        return ConfigArchive(self.store, KEYS, name, lambda: self.files_keys)

    async def archive(self) -> ConfigArchive:
        archive = self.open(self.name)
        await archive.refresh()
        return archive

    async def published(self) -> dict[str, str]:
        archive = await self.archive()
        newest = await archive.newest()
        texts = await archive.contents(newest.digests)
        return {Path(e.path).name: texts[e.digest].decode() for e in newest.entries if e.digest}

    async def close(self) -> None:
        for driver in self._drivers:
            await driver.close()
