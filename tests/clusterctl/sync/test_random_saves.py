"""A folder is saved again and again, every second time broken, and the syncer looks at each state
in between. The cluster always has the last whole set, and never had anything else."""

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from clusterctl.sync.folder import Folder
from specs.loading.load import Source, load
from tests.support.cli.fixtures import SPECS, SteadyClock
from tests.support.sync.fixtures import Site, commit, group, needs_git

Files = dict[str, str]
BREAKS: tuple[Callable[[str, random.Random], str], ...] = (
    lambda text, rng: text[: rng.randrange(len(text))].rstrip("\n"),
    lambda text, rng: text[: -rng.randint(2, 4)],
    lambda text, rng: "",
    lambda text, rng: text[: rng.randrange(len(text))].ljust(len(text), "\0"),
    lambda text, rng: f"<<<<<<< ours\n{text}=======\n{text}>>>>>>> theirs\n",
    lambda text, rng: text.replace("command", "comand"),
    lambda text, rng: text.replace("group: ", "group: no-"),
    lambda text, rng: f"{text}---\n{text}",
)


@dataclass
class Writer(SteadyClock):
    """Saves files. It is the folder's clock too: each settle time, it gets one step further."""

    folder: Path
    rng: random.Random
    steps: Iterator[None] = field(default_factory=lambda: iter(()))
    busy: bool = False

    async def sleep(self, seconds: float) -> None:
        next(self.steps, None)

    def begin(self, files: Files) -> None:
        self.steps, self.busy = self._save(files), True
        next(self.steps, None)

    def _save(self, files: Files) -> Iterator[None]:
        locked = (self.folder / ".git").exists() and self.rng.random() < 0.2
        if locked:
            (self.folder / ".git/index.lock").touch()
        there = {path.name: path.read_text() for path in self.folder.glob("*.yaml")}
        names = sorted(name for name in {*there, *files} if there.get(name) != files.get(name))
        for name in self.rng.sample(names, len(names)):
            yield from self._write(self.folder / name, files.get(name))
            yield from [None] * (3 if locked else 1)
        if locked:
            (self.folder / ".git/index.lock").unlink()
        self.busy = False

    def _write(self, path: Path, text: str | None) -> Iterator[None]:
        if text is None:
            path.unlink()
        elif self.rng.random() < 0.7:
            path.with_name(".saving").write_text(text)
            path.with_name(".saving").replace(path)
        else:  # in place, and with a long rest after any line
            lines = text.splitlines(keepends=True)
            cut = self.rng.randint(0, len(lines))
            with path.open("w") as file:
                file.writelines(lines[:cut])
                file.flush()
                yield from [None] * 3
                file.writelines(lines[cut:])


LONG = [pytest.mark.long, needs_git, pytest.mark.timeout(600)]


@pytest.mark.parametrize(
    ("seed", "saves"), [(0, 12), *(pytest.param(seed, 250, marks=LONG) for seed in range(1, 5))]
)
async def test_the_cluster_always_has_a_whole_set(site: Site, seed: int, saves: int) -> None:
    """1,000 saves in all: half of them in a checkout of git, half in a plain folder."""
    rng, types, checkout = random.Random(seed), site.cluster.catalogue, seed % 2 == 1
    writer = Writer(site.folder, rng)
    syncer = site.syncer(Folder(site.folder, types, writer, 1.0), max_removal_percent=100)
    for number in range(saves):
        names = ["shop", *rng.sample(["a", "b", "c"], rng.randint(0, 2))]
        files = {"cluster.yaml": SPECS, **{f"{n}.yaml": group(n, 1000 + number) for n in names}}
        if number % 2 == 0:
            whole = load([Source(name, text.encode()) for name, text in files.items()], types)
        elif rng.random() < 0.1:
            files = {}
        else:
            files["shop.yaml"] = rng.choice(BREAKS)(files["shop.yaml"], rng)
        writer.begin(files)
        while writer.busy:
            await syncer.step()
        if checkout and number % 2 == 0:
            commit(site.folder)
        status = await syncer.step()
        stored = await site.connection().repository.read()
        assert stored.revision == number // 2 + 1, (number, files.get("shop.yaml"), status)
        texts = {str(ref): item.text for ref, item in whole.objects.items()}
        assert {ref: item.text for ref, item in stored.objects.items()} == texts
        assert bool(status.problems) == bool(number % 2)
