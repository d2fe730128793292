"""Setup that `test_empty_mount_point.py` shares with other tests."""

from dataclasses import replace

from reconciler.loops.group_runner import GroupRunner
from tests.reconciler.loops.newcomers_setup import Group
from tests.support.resources.places import resource_from

HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: %s}\nspec: {group: web, %s}\n"
NAS = "type: nas-mount, source: 'nas:/db', mountPoint: /srv/db"
OTHERS = {"ip": "type: floating-ip, address: 192.0.2.9/24", "db": "type: service, unit: db"}


def resources(**specs):
    return {name: resource_from(HEAD % (name, spec)) for name, spec in (OTHERS | specs).items()}


class Database(Group):
    """An address, a database and the given disks. `early` counts starts without an active disk."""

    def __init__(self, came_up=None, **disks):
        super().__init__("ip", "disk", "db")
        self.db, self.early = self.drivers["db"], 0
        self.state.specs = replace(self.state.specs, resources=resources(**disks))
        if came_up:
            adopted = dict(self.state.specs.resources)
            self.runner = GroupRunner("web", self.state, self._driver, adopted, 1, came_up)
        activate = self.db.activate

        async def start(permit):
            disks = self.state.specs.resources.keys() - OTHERS.keys()
            is_early = not all(self.drivers[name].is_active for name in disks)
            self.early += is_early and not self.db.is_active
            await activate(permit)

        self.db.activate = start

    def change(self, **disks):
        old = self.state.specs
        self.state.specs = replace(old, resources=resources(**disks), revision=old.revision + 1)
        self.runner.want(self.runner._want)
