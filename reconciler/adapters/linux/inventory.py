"""Checks prerequisites (`ports.inventory.Inventory`) in a process outside the agent."""

import asyncio
import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.ports.host import HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Probes, ProbeUnavailable, Sample

TIMEOUT_S = 10.0
GATHER_S = 0.005
TOGETHER_S = 3.0
"""Timeout of a batched check. Then each is repeated alone, so a hanging path affects no other."""
BATCH_CHARACTERS = 64 * 1024
PATHS_AT_ONCE = 500

MADE_AT_A_START = ("/run",)
"""Directories that are empty after a boot. Files needed there are created by other resources."""


class LinuxInventory:
    """Checks what is installed on this server.

    `_versions` caches (stamp, version) by file, so that no file is read again until it changes.
    """

    def __init__(self, probes: Probes) -> None:
        self._probes = probes
        self._versions: dict[str, tuple[str, str]] = {}
        self._batch: tuple[list[str], asyncio.Task[dict[str, StartCheck]]] | None = None
        self._hanging: set[str] = set()

    async def check(self, needs: Iterable[Need], mounted_later: Sequence[str] = ()) -> StartCheck:
        listed = [[n.code, n.name, n.path, n.directory, n.compared] for n in needs]
        if not listed:
            return StartCheck()
        question = json.dumps([listed, [*MADE_AT_A_START, *mounted_later]])
        if question not in self._hanging and (found := await self._with_others(question)):
            return found
        sample = await self._ask(self._settings([question]))
        if not sample.healthy:
            self._hanging.add(question)
            names = ", ".join(str(each[1]) for each in listed)
            lack = Lack(code=LackCode.OTHER, name=names, detail=sample.reason)
            return StartCheck((lack,))
        self._hanging.discard(question)
        return self._read(sample)[0]

    async def _with_others(self, question: str) -> StartCheck | None:
        """Run a prerequisite check in one batch with concurrent checks, and return its result.

        Batching saves a fork for each check. Return None if the check has to be run separately.
        """
        if self._batch is None or sum(map(len, self._batch[0])) + len(question) > BATCH_CHARACTERS:
            questions: list[str] = []
            self._batch = questions, asyncio.create_task(self._ask_together(questions))
        self._batch[0].append(question)
        return (await asyncio.shield(self._batch[1])).get(question)

    async def _ask_together(self, asked: list[str]) -> dict[str, StartCheck]:
        await asyncio.sleep(GATHER_S)
        self._batch = None
        questions = sorted(set(asked))
        if len(asked) > 1:
            with suppress(HostError):
                sample = await self._ask(self._settings(questions), TOGETHER_S)
                if sample.healthy:
                    return dict(zip(questions, self._read(sample), strict=True))
        return {}

    def _settings(self, questions: Sequence[str]) -> dict[str, Any]:
        return {"checks": [json.loads(each) for each in questions], "versions": self._versions}

    def _read(self, sample: Sample) -> list[StartCheck]:
        found = []
        for said in json.loads(sample.output):
            self._versions |= {file: (now, text) for file, (now, text) in said["versions"].items()}
            lacks = tuple(Lack(code=code, name=name) for code, name in said["lacks"])
            found.append(StartCheck(lacks, said["facts"], tuple(said["looked"])))
        return found

    async def stamps(self, paths: Iterable[str]) -> Mapping[str, str]:
        wanted, found = list(paths), dict[str, str]()
        for start in range(0, len(wanted), PATHS_AT_ONCE):
            sample = await self._ask({"paths": wanted[start : start + PATHS_AT_ONCE]})
            if not sample.healthy:
                raise HostError(sample.reason)
            found |= json.loads(sample.output)
        return found

    async def _ask(self, settings: Mapping[str, Any], timeout_s: float | None = None) -> Sample:
        """Send one request to the probe process. Raises `HostError` if it could not check."""
        try:
            sample = await self._probes.run("inventory", settings, timeout_s or TIMEOUT_S)
        except ProbeUnavailable as error:
            raise HostError(str(error)) from error
        if sample.healthy is None:
            raise HostError(sample.reason)
        return sample
