"""Reads what this server knows about its pair, for commands that find the store without quorum."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, explained
from clusterctl.client.quorum import ON_THE_SURVIVOR, QuorumLost
from reconciler.adapters.linux.pair_files import LinuxPairFiles
from reconciler.decide.actions import Advice
from reconciler.decide.pair.files import Condition, Report
from reconciler.ports.store import Unavailable
from specs.errors import SpecError

if TYPE_CHECKING:
    from reconciler.config import AgentConfig

NO_AGENT = "no-agent"
_ENDPOINTS_OF_TWO = (2, 4)  # on one network, or on two


@dataclass(frozen=True, slots=True)
class LocalPair:
    """The pair as this server sees it. `report` is None unless its agent can serve a request."""

    cluster: str
    server: str
    peer: str
    condition: str
    advice: Advice
    files: LinuxPairFiles
    report: Report | None = None

    @property
    def text(self) -> str:
        store_answers = self.report is not None and self.report.store_answers
        if self.condition == Condition.FORKED or store_answers:
            return self.advice.text
        return f"the store has no quorum: {self.advice.text}"

    @property
    def next_command(self) -> str:
        return self.advice.next_command or "clusterctl status"

    def to_json(self) -> dict[str, Any]:
        """Return `pair` in the output of `status -o json`."""
        return {
            "state": "forked" if self.condition == Condition.FORKED else "unprotected",
            "reason": self.advice.text,
            "next": self.next_command,
            "condition": self.condition,
            "server": self.server,
            "peer": self.peer,
        }


class PairWithoutQuorum(Failure):
    """The store has no quorum, and this machine is a server of the pair."""

    def __init__(self, pair: LocalPair) -> None:
        super().__init__(pair.text, ExitCode.UNREACHABLE, pair.next_command)
        self.pair = pair


def raise_if_forked(cli: CliContext) -> None:
    """Raise `PairWithoutQuorum` after a fork: the local member may still show a healthy past."""
    if not os.access(cli.layout.state / "pair" / "fork.json", os.F_OK):
        return
    if (pair := local_pair(cli)) is not None and pair.condition == Condition.FORKED:
        raise PairWithoutQuorum(pair)


@contextmanager
def or_local_pair(cli: CliContext) -> Iterator[None]:
    """Raise `PairWithoutQuorum` instead of a store's error, if this server can explain it."""
    try:
        yield
    except (QuorumLost, Unavailable) as error:
        if (pair := local_pair(cli)) is not None:
            if pair.report is not None and pair.report.has_store:
                raise  # the agent reaches the store, so the fault is on this command's side
            raise PairWithoutQuorum(pair) from error
        may_be_pair = len(cli.settings().endpoints) in _ENDPOINTS_OF_TWO
        if isinstance(error, QuorumLost) or not may_be_pair:
            raise
        if (failure := explained(error)) is None:
            raise
        step = f"{failure.next_command}; {ON_THE_SURVIVOR}"
        raise Failure(failure.message, failure.code, step) from error


def operator_needed(cli: CliContext) -> str:
    """Return what this server's agent asks of an operator while the store cannot say so, or ""."""
    pair = local_pair(cli)
    if pair is None or pair.report is None or not pair.advice.next_command:
        return ""
    if pair.report.has_store and pair.condition != Condition.FORKED:
        return ""
    return f"{pair.text}; next: {pair.next_command}"


def local_pair(cli: CliContext) -> LocalPair | None:
    """Return None unless this machine is in the chosen cluster's pair, and the user is root."""
    from reconciler.config import load_config

    settings = cli.settings()
    try:
        config = load_config(cli.layout.agent_config)
        # Two clusters may have the same name.
        if config.cluster != settings.cluster or not {*config.endpoints} & {*settings.endpoints}:
            return None
        return _read(cli, config)
    except (SpecError, PermissionError):
        return None


def _read(cli: CliContext, config: "AgentConfig") -> LocalPair | None:
    from reconciler.decide.pair.condition import condition_after_boot  # slow to import
    from reconciler.spare import SparePaths, planned_peer

    files, me = LinuxPairFiles(config.state_directory, config.run_directory), config.server
    report = files.report()
    if report is not None and report.is_fresh(cli.clock.now()):
        advice = Advice(report.text, report.next_command)
        return LocalPair(config.cluster, me, report.peer, report.condition, advice, files, report)
    known = report or files.memory()
    paths = SparePaths(cli.layout.configuration, config.state_directory, config.run_directory)
    peer = known.peer if known else planned_peer(paths, me, config.endpoints)
    if peer is None:
        return None
    condition: str
    if (fork := files.fork()) is None and known is not None:
        text = f"the agent of {me} is not responding, so {me} cannot continue without {peer}"
        condition, advice = NO_AGENT, Advice(text, "systemctl restart clusterctl-agent")
    else:
        condition, advice = condition_after_boot(me, peer, files.holder(), fork)
    return LocalPair(config.cluster, me, peer, condition, advice, files)
