"""What the whole cluster remembers of a job, as its driver sees it."""

from typing import Protocol

from reconciler.decide.records.jobs import JobRecord


class JobRecords(Protocol):
    """The record of one job. Nothing here raises."""

    kept_at: int | None
    """The epoch at which this agent keeps the job's schedule now; None while it does not."""

    def read(self, resource: str) -> JobRecord | None:
        """Return the record as last heard of. It may be outdated: then `replace` fails."""
        ...

    async def replace(self, old: JobRecord | None, new: JobRecord, epoch: int) -> bool:
        """Store `new` if the record is still `old`, and this server owns the group at `epoch`.

        After False it may be stored all the same.
        """
        ...

    def is_paused(self, group: str) -> bool: ...

    def restored_wall(self) -> float:
        """Return when the store was restored from a backup, which may lack runs; 0 if never."""
        ...
