"""Setup that `test_bindings.py` shares with other tests."""

import os
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from reconciler.adapters.linux import mirror_bindings as bindings
from reconciler.mirror.blockfile import OsBlockFile
from reconciler.mirror.header import Header
from reconciler.mirror.metadata import Metadata
from reconciler.ports.mirrors import MirrorPlan

SIZE = 16 << 20


@pytest.fixture(autouse=True)
def state_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bindings, "STATE_DIRECTORY", str(tmp_path))


def plan(folder: Path, name: str = "a", disk: str = "one") -> MirrorPlan:
    data, metadata = str(folder / disk), str(folder / f"{name}.mirror")
    return MirrorPlan(name, "n1", "n2", data, metadata, SIZE, 7788, (), ())


def mkfs(path: Path) -> None:
    subprocess.run(["mkfs.ext4", "-qF", path, "16M"], check=True, capture_output=True)


def poke(path: Path, offset: int, data: bytes) -> None:
    with path.open("r+b") as file:
        os.pwrite(file.fileno(), data, offset)


def write_metadata(path: str, name: str) -> None:
    with closing(OsBlockFile.open(path, 0)) as file:
        Metadata.format(file, Header(name, SIZE, f"generation-of-{name}", fresh=False))


def built(wanted: MirrorPlan) -> bindings.Binding:
    mkfs(Path(wanted.data))
    binding = bindings.bind(wanted)
    write_metadata(binding.metadata, wanted.name)
    return binding
