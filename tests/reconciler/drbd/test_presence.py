"""A server reports DRBD only if it could run it."""

from pathlib import Path

import pytest

from reconciler.adapters.linux.drbd_presence import drbd_version
from reconciler.drbd import PROGRAMS

SH = "#!/bin/sh\n"
INSTALLED: dict[str, str | None] = {
    **dict.fromkeys(PROGRAMS, SH),
    "modprobe": f"{SH}echo insmod lru_cache.ko; echo insmod drbd.ko",
    "modinfo": f"{SH}echo 8.4.11",
    "proc/sys/net/core/netdev_max_backlog": "1000\n",
}


@pytest.mark.parametrize(
    ("changed", "version"),
    [
        ({}, "8.4.11"),
        ({"sys/module/drbd/version": "9.2.5\n"}, "9.2.5"),
        ({"drbdmeta": None}, ""),
        ({"modinfo": None}, ""),
        ({"modprobe": f"{SH}exit 1"}, ""),
        ({"modprobe": f"{SH}echo insmod lru_cache.ko; echo install /bin/false"}, ""),
        ({"proc/sys/kernel/modules_disabled": "1\n"}, ""),
        ({"proc/sys/net/core/netdev_max_backlog": None}, ""),
    ],
)
async def test_the_version_that_would_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, changed: dict[str, str | None], version: str
) -> None:
    for name, text in (INSTALLED | changed).items():
        if text is not None:
            file = tmp_path / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
            file.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert await drbd_version(tmp_path) == version
