"""The interface through which a job's driver reads and writes its cluster-wide record."""

from typing import Protocol

from reconciler.decide.records.jobs import JobRecord


class JobRecords(Protocol):
    """Access to the record of one job. No method raises."""

    kept_at: int | None
    """The epoch at which this agent is running the job's schedule; None while it is not."""

    def read(self, resource: str) -> JobRecord | None:
        """Return the job's cached record, or None if it has none.

        The record may be stale, in which case a later `replace` fails.
        """
        ...

    async def replace(self, old: JobRecord | None, new: JobRecord, epoch: int) -> bool:
        """Store `new` if the record is still `old`, and this server owns the group at `epoch`.

        A result of False does not prove that the write failed.
        """
        ...

    def is_paused(self, group: str) -> bool: ...

    def restored_wall(self) -> float:
        """Return the Unix time at which the store was restored from a backup; 0 if never.

        Job runs from before that time may be missing from the records.
        """
        ...
