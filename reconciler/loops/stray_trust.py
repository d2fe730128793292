"""Tracks which user-supplied checks are known to report only on the local server.

A script may query the service's address or shared storage, and so see the owner's instance.
Stopping what it found would then harm the owner.
"""

from collections import Counter
from collections.abc import Iterable

from reconciler.decide.records.strays import StrayReport

SAMPLES = 3
"""The number of consecutive "stopped" results after which a check is trusted.

A check that sees the owner's instance may say "stopped" by accident: the owner has just failed, or
this server has just booted.
"""
MAX_STOPS = 3
"""The maximum number of times that a recurring stray instance is stopped.

An instance that keeps returning may really be the owner's, which the owner restarts each time.
"""


class CheckTrust:
    """Tracks which stray checks are trusted to see only this server's instance of a resource.

    `trusted` and `revoked` map resource names to check ids.
    """

    def __init__(self) -> None:
        self.trusted: dict[str, str] = {}
        self.revoked: dict[str, str] = {}
        self._needed: dict[str, int] = {}
        self._stops = Counter[str]()
        self._known: set[str] | None = None

    def restore(self, report: StrayReport) -> None:
        self.trusted, self.revoked = dict(report.local_checks), dict(report.revoked_checks)

    def keep(self, resources: set[str]) -> None:
        """Forget which checks are trusted or revoked, except for these resources."""
        for table in (self.trusted, self.revoked, self._needed, self._stops):
            for name in table.keys() - resources:
                del table[name]
        if self._known is not None:
            # The first check of a new resource follows right on the owner's own, successful one.
            self._needed |= dict.fromkeys(resources - self._known, 1)
        self._known = resources

    def note_answer(self, name: str, check: str, *, found: bool, owner_runs_it: bool) -> None:
        """Trust a status check that keeps reporting "stopped" while the owner runs the resource."""
        if found:
            self._needed[name] = SAMPLES
            if self._stops[name] >= MAX_STOPS:
                self.revoke(name, check)
        elif owner_runs_it:
            del self._stops[name]
            self._needed[name] = self._needed.get(name, SAMPLES) - 1
            if self._needed[name] <= 0:
                self.trusted[name] = check
                self.revoked.pop(name, None)

    def note_stop(self, name: str) -> None:
        self._stops[name] += 1

    def revoke(self, name: str, check: str) -> None:
        self.trusted.pop(name, None)
        self.revoked[name] = check

    def is_local(self, name: str, check: str, reports: Iterable[StrayReport]) -> bool:
        """Return whether a check is trusted to report only on the local server.

        A check that another server has verified is trusted too, unless this server has seen it
        report a remote instance.
        """
        is_proven = any(report.local_checks.get(name) == check for report in reports)
        if is_proven and self.revoked.get(name) != check:
            self.trusted[name] = check
        return self.trusted.get(name) == check
