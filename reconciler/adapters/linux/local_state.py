"""Saves this server's state in files (`ports.local_state.LocalState`). The agent creates one.

The ownership epochs that this server has released are kept across a reboot. The list of started
groups is not: it is in /run, because a reboot ends their processes as well.

A full or read-only state directory must not prevent a group from moving away. In that case the
epochs and the store's revision are written to /run instead. That is enough, because an ownership is
valid for only one boot of a server.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

from reconciler.adapters.linux.atomic_file import is_there, json_files, read_json, write_json
from reconciler.decide.snapshot import KnownStore, PastAction
from reconciler.files import replace_file


class FileLocalState:
    """Keeps the agent's local state, such as its released ownership epochs, in files."""

    def __init__(self, state_directory: Path, run_directory: Path) -> None:
        self._dropped_path = state_directory / "dropped-epochs.json"
        self._store_path = state_directory / "store.json"
        self._actions_path = state_directory / "machine-actions.json"
        self._groups = run_directory / "groups"
        self._dropped_markers = run_directory / "dropped-epochs"
        self._latest_store_path = run_directory / "latest-store.json"
        self._timeouts_path = run_directory / "timeouts.json"

    def dropped_epochs(self) -> Mapping[str, int]:
        """Return the highest ownership epoch that this server has released, by group.

        Raises `ValueError` for an unreadable file, which must not look as if nothing was released.
        """
        found = self._durable_epochs()
        for marker in self._dropped_markers.iterdir() if is_there(self._dropped_markers) else ():
            group, _, epoch = marker.name.rpartition("@")
            found[group] = max(found.get(group, 0), int(epoch))
        return found

    def _durable_epochs(self) -> dict[str, int]:
        if not is_there(self._dropped_path):
            return {}
        content = read_json(self._dropped_path)
        if content is None:
            raise ValueError(
                f"{self._dropped_path} is damaged; make sure that no group of this server runs "
                "elsewhere, remove it, and start the agent again"
            )
        return {str(group): int(epoch) for group, epoch in content.items()}

    def drop_epoch(self, group: str, epoch: int) -> None:
        try:
            _write_durably(self._dropped_path, {**self.dropped_epochs(), group: epoch})
        except OSError:
            # An empty file needs no block, so this works even if /run is full, too.
            self._dropped_markers.mkdir(parents=True, exist_ok=True, mode=0o700)
            (self._dropped_markers / f"{group}@{epoch}").touch(mode=0o600)

    def known_store(self) -> KnownStore | None:
        """Return the saved identity and revision of the store.

        Raises `ValueError` for an unreadable file, which must not be mistaken for a missing one.
        """
        saved, content = self._durable_store(), read_json(self._latest_store_path)
        if saved is None or content is None:
            return saved
        latest = _known_store(content)
        return latest if _is_same(saved, latest) and latest.revision > saved.revision else saved

    def _durable_store(self) -> KnownStore | None:
        if not is_there(self._store_path):
            return None
        content = read_json(self._store_path)
        try:
            return _known_store(content or {})
        except (KeyError, TypeError, ValueError):
            raise ValueError(
                f"{self._store_path} is damaged; make sure that the store was not restored from a "
                "backup meanwhile, remove it, and start the agent again"
            ) from None

    def remember_store(self, known: KnownStore) -> None:
        try:
            _write_durably(self._store_path, asdict(known))
        except OSError:
            # The saved revision is only a lower bound, but a new identity must survive a reboot.
            if not _is_same(self._durable_store(), known):
                raise
            with suppress(OSError):
                write_json(self._latest_store_path, asdict(known))
        else:
            with suppress(OSError):  # the package's prerm reads both files
                self._latest_store_path.unlink(missing_ok=True)

    def machine_actions(self) -> tuple[PastAction, ...]:
        """Return the saved history of actions on this machine, such as reboots.

        Raises `ValueError` for an unreadable file, which must not be mistaken for an empty history.
        """
        if not is_there(self._actions_path):
            return ()
        content = read_json(self._actions_path)
        try:
            return tuple(PastAction(**action) for action in (content or {})["actions"])
        except (KeyError, TypeError):
            raise ValueError(
                f"{self._actions_path} is damaged; remove it, and this server counts its final "
                "actions from zero"
            ) from None

    def remember_machine_actions(self, actions: tuple[PastAction, ...]) -> None:
        _write_durably(self._actions_path, {"actions": [asdict(action) for action in actions]})

    def started_groups(self) -> Mapping[str, Mapping[str, Any]]:
        found = {}
        for path in json_files(self._groups):
            content = read_json(path) or {}
            epoch, resources = content.get("epoch"), content.get("resources")
            came_up, half_stopped = content.get("came_up"), content.get("half_stopped")
            found[path.stem] = {
                "epoch": epoch if isinstance(epoch, int) else 0,
                "resources": resources if isinstance(resources, dict) else {},
                # older versions did not save this, and kept every group
                "on_store_loss": content.get("on_store_loss", "keep") if content else "stop",
                "came_up": came_up if isinstance(came_up, dict) else {},
                "half_stopped": half_stopped if isinstance(half_stopped, list) else [],
            }
        return found

    def save_started(self, group: str, started: Mapping[str, Any] | None) -> None:
        path = self._groups / f"{group}.json"
        if started is None:
            path.unlink(missing_ok=True)
        else:
            write_json(path, dict(started))

    def timeouts(self) -> tuple[float, float]:
        try:
            content = read_json(self._timeouts_path) or {}
            return float(content["dead_man_s"]), float(content["watchdog_s"])
        except (IsADirectoryError, KeyError, TypeError, ValueError):
            return 0.0, 0.0

    def save_timeouts(self, dead_man_s: float, watchdog_s: float) -> None:
        content = {"dead_man_s": dead_man_s, "watchdog_s": watchdog_s}
        try:
            write_json(self._timeouts_path, content)
        except OSError:
            if not self._timeouts_path.is_file():
                raise
            # Outdated values must not stay. Overwriting needs no new block if /run is full.
            with self._timeouts_path.open("r+") as file:
                file.write(json.dumps(content))
                file.truncate()


def _known_store(found: Mapping[str, Any]) -> KnownStore:
    numbers = int(found["generation"]), int(found["revision"])
    return KnownStore(str(found["store_id"]), *numbers, dict(found.get("released", {})))


def _is_same(saved: KnownStore | None, new: KnownStore) -> bool:
    return saved is not None and (saved.store_id, saved.generation) == (
        new.store_id,
        new.generation,
    )


def _write_durably(path: Path, content: Mapping[str, Any]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    replace_file(path, json.dumps(content), durable=True)
