"""Setup that `test_drbd.py` shares with other tests."""

import time
from typing import Any

from tests.support.guests.guest import GuestError
from tests.system.guests.driving import Driving, Refused, Store
from tests.system.guests.fixtures import Pair

SIZE_MIB = 32
SPEC = f"""\
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: data}}
spec:
  group: web
  type: mirror-disk
  engine: drbd
  file: /mnt/v/data.img
  metadataFile: /mnt/v/data.meta
  size: {SIZE_MIB}MiB
  mountPoint: /srv/d
  formatConsent: first-build
  startTimeout: 3m
  stopTimeout: 3m
"""


class Cluster:
    """Two servers, their disks, and the store."""

    def __init__(self, pair: Pair, spec: str = SPEC) -> None:
        self._spec = spec
        self.guests = {"n1": pair.one, "n2": pair.two}
        self.store = Store()
        self.sides: dict[str, Driving] = {}
        for guest in self.guests.values():
            guest.run("mkfs.ext4", "-q", "/dev/vda")
        for name in self.guests:
            self.arrive(name)

    def arrive(self, name: str) -> None:
        """After a boot: its disk, its drivers, and it follows."""
        guest = self.guests[name]
        if not guest.is_up:
            guest.start()
            guest.wait()
        guest.shell("mkdir -p /mnt/v; mount /dev/vda /mnt/v")
        side = self.sides[name] = Driving(guest, self.store)
        side.open(self._spec)
        side.do("follow", name="data")
        guest.until("follows", lambda _: self.look(name) != {})

    def look(self, name: str) -> dict[str, Any]:
        """Empty while DRBD does not have the mirror yet."""
        try:
            return self.sides[name].do("look", name="data") or {}
        except Refused:
            return {}

    def crash(self, name: str) -> None:
        self.guests[name].power_off()
        self.sides.pop(name).close()

    def own(self, name: str, epoch: int) -> None:
        self.store.owner = (name, epoch)

    def until_record(self, *servers: str) -> None:
        deadline = time.monotonic() + 120
        while self.store.records.get("data", [None])[0] != list(servers):
            if time.monotonic() > deadline:
                told = [side.do("look", name="data") for side in self.sides.values()]
                raise GuestError(f"the record is {self.store.records}; {told}")
            time.sleep(0.1)

    def has(self, name: str, *files: str) -> bool:
        return all(
            self.guests[name].attempt("cat", f"/srv/d/{file}").output.strip() == file
            for file in files
        )

    def write(self, name: str, file: str) -> None:
        self.guests[name].shell(f"echo {file} >/srv/d/{file}; sync -f /srv/d")
