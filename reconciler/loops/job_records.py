"""Keeps the records of jobs (`ports.jobs.JobRecords`) in `run/jobs/<resource>`."""

from reconciler.decide.records.jobs import JobRecord
from reconciler.decide.servers.pause import pause_of_group
from reconciler.loops.owned_records import owns
from reconciler.loops.state import AgentState
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged


class StoreJobRecords:
    """Reads job records from the agent's cache. Each write is conditional on what was read."""

    def __init__(self, state: AgentState) -> None:
        self._state = state
        self.kept_at: int | None = None

    def read(self, resource: str) -> JobRecord | None:
        stored = self._state.cache.maps["jobs"].get(resource)
        return stored.record if stored else None

    async def replace(self, old: JobRecord | None, new: JobRecord, epoch: int) -> bool:
        state, keys, maps = self._state, self._state.keys, self._state.cache.maps
        owned, release = maps["groups"].get(new.group), maps["releases"].get(new.group)
        if owned is None or self.read(new.resource) != old:
            return False
        if not owns(state, owned.record, release.record if release else None, epoch):
            return False
        key = keys.job(new.resource)
        read = {
            key: maps["jobs"].get(new.resource),
            keys.group(new.group): owned,
            keys.release(new.group): release,
        }
        compares = tuple(Unchanged(k, s.mod_revision if s else 0) for k, s in read.items())
        revision = state.specs.revision if state.specs else 0
        value = new.model_copy(update={"nonce": state.nonce(), "revision": revision}).to_bytes()
        try:
            result = await state.store.commit(Transaction(compares, (Put(key, value),), guard=key))
        except StoreError as error:
            state.events.emit("store_write_failed", error=str(error))
            return False
        if result.succeeded:
            state.cache.apply_own(key, value, result.revision)
        return result.succeeded

    def is_paused(self, group: str) -> bool:
        snapshot = self._state.snapshot()
        return snapshot is None or pause_of_group(snapshot, group) is not None

    def restored_wall(self) -> float:
        life = self._state.cache.singles["store"]
        return life.record.restored_wall if life else 0.0
