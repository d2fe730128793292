"""An in-memory store with the behaviour of the etcd adapter, for the simulator and fast tests."""

from tests.support.memory_store.faults import FINE, Fate, Faults, NoFaults
from tests.support.memory_store.state import MemoryState
from tests.support.memory_store.store import MemoryStore
from tests.support.memory_store.watching import WatchTiming

__all__ = ["FINE", "Fate", "Faults", "MemoryState", "MemoryStore", "NoFaults", "WatchTiming"]
