"""Updates the local configuration files to a published version, in two steps.

First all new content is written under staging names, so a full disk or an unknown owner changes
nothing. Then it is renamed into place. After a crash in between, the next start completes the
update before any workload runs.
"""

import errno
import grp
import os
import pwd
import shutil
import stat
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path, PurePath

from reconciler.adapters.linux.config_files import saved_copies
from reconciler.adapters.linux.config_files.reading import (
    opened,
    read_content,
    read_xattrs,
    stamp_of,
)
from reconciler.config_sync.key_syntax import UnsupportedContent
from reconciler.config_sync.manifest import (
    KEYED_FILE_BYTES,
    STAGED_PREFIX,
    Entry,
    RestorePlan,
    RestoreResult,
    Selection,
    digest_of,
    is_within,
)
from reconciler.config_sync.single_keys import write_keys
from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError


def restore(
    plan: RestorePlan, contents: Mapping[str, bytes], copies: Path, permit: Permit
) -> RestoreResult:
    """Change the local files as `plan` says, and return the result.

    Files that must be saved first are copied into a new directory below `copies`.
    """
    writer = _Writer(plan, contents)
    directory = copies / datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%fZ")
    try:
        writer.stage()
        saved = writer.save(directory)
        permit.check()
    except BaseException:  # nothing was replaced, so there is no conflict to review
        shutil.rmtree(directory, ignore_errors=True)
        raise
    else:
        writer.commit()
    finally:
        writer.discard()
    if saved:
        saved_copies.prune(copies)
    return RestoreResult(copies=saved, conflicts=tuple(writer.conflicts), refused=writer.refused)


class _Writer:
    """Writes the files of one restore under temporary names, and then renames them.

    `_staged` lists the paths that are still to be renamed. A new directory is renamed as a whole.
    """

    def __init__(self, plan: RestorePlan, contents: Mapping[str, bytes]) -> None:
        self._plan, self._contents = plan, contents
        self._staged: set[str] = set()
        self._adjusted: list[Entry] = []
        self.conflicts: list[str] = []
        self.refused: dict[str, str] = {}

    def stage(self) -> None:
        for entry in self._plan.write:
            if not entry.key:
                self._stage(entry, self._contents.get(entry.digest, b""))
        for selection in self._plan.selections:
            self._stage_keys(selection)

    def save(self, directory: Path) -> str:
        plan = self._plan
        for path in sorted(self._staged | {entry.path for entry in plan.remove if not entry.key}):
            with self._at(path) as (parent, name):
                is_file = _kind(name, parent) in (stat.S_IFREG, stat.S_IFLNK)
                stamp = stamp_of(path, os.lstat(name, dir_fd=parent)) if is_file else None
                changed_since_scan = is_file and stamp != plan.stamps.get(path)
                if changed_since_scan or path in plan.conflicts:
                    self.conflicts.append(path)
                if changed_since_scan or (is_file and path in plan.save):
                    directory.mkdir(0o700, parents=True, exist_ok=True)
                    _copy(name, parent, directory / path.lstrip("/"))
        self.conflicts += [one.path for one in self._adjusted if one.path in plan.conflicts]
        if self.conflicts:
            with self._at(self.conflicts[0]):
                saved_copies.mark(directory, self.conflicts)
        if not directory.exists():
            return ""
        with self._at((*plan.write, *plan.remove)[0].path):
            saved_copies.describe(directory, plan.before)
        return str(directory)

    def commit(self) -> None:
        for entry in reversed(self._plan.remove):
            if not entry.key:
                self._remove(entry)
        for path in sorted(self._staged):
            with self._at(path) as (parent, name):
                old, new = _kind(name, parent), _kind(_staged_name(name), parent)
                if old and stat.S_IFDIR in (old, new):
                    (os.rmdir if old == stat.S_IFDIR else os.unlink)(name, dir_fd=parent)
                os.rename(_staged_name(name), name, src_dir_fd=parent, dst_dir_fd=parent)
            self._staged.remove(path)
        for entry in self._adjusted:
            with self._at(entry.path) as (parent, name), opened(name, parent) as descriptor:
                _set_attributes(descriptor, entry)

    def discard(self) -> None:
        for path in self._staged:
            with suppress(HostError), self._at(path) as (parent, name):
                _delete(_staged_name(name), parent)

    def _stage(self, entry: Entry, content: bytes) -> None:
        with self._at(entry.path, staging=True) as (parent, name):
            _ids(entry)
            if entry.kind == "directory" and _kind(name, parent) == stat.S_IFDIR:
                self._adjusted.append(entry)
            elif any(str(above) in self._staged for above in PurePath(entry.path).parents):
                _create(name, parent, entry, content)
            else:
                self._staged.add(entry.path)
                _delete(_staged_name(name), parent)  # of a restore that was killed
                _create(_staged_name(name), parent, entry, content)

    def _stage_keys(self, selection: Selection) -> None:
        """Write a temporary copy of a file with new key values, keeping its owner and mode."""
        plan, path = self._plan, selection.path
        values: dict[str, bytes | None] = {e.key: None for e in plan.remove if e.path == path}
        values |= {e.key: self._contents.get(e.digest) for e in plan.write if e.path == path}
        if not (values and selection.keys and selection.format):
            return
        with self._at(path) as (parent, name), opened(name, parent) as descriptor:
            found, xattrs = os.fstat(descriptor), read_xattrs(descriptor)
            try:
                old = read_content(descriptor, KEYED_FILE_BYTES)
                content = write_keys(old, selection.format, values)
            except UnsupportedContent as error:
                self.refused[path] = str(error)
                return
        if content == old:
            return
        mode, user, group = stat.S_IMODE(found.st_mode), str(found.st_uid), str(found.st_gid)
        entry = Entry(path=path, kind="file", mode=mode, user=user, group=group, xattrs=xattrs)
        self._stage(entry, content)

    def _remove(self, entry: Entry) -> None:
        with self._at(entry.path) as (parent, name):
            try:
                (os.rmdir if entry.kind == "directory" else os.unlink)(name, dir_fd=parent)
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ENOTEMPTY):  # excluded files stay
                    raise

    @contextmanager
    def _at(self, path: str, *, staging: bool = False) -> Iterator[tuple[int, str]]:
        """Yield the descriptor of a path's directory, and its file name. Raises `HostError`."""
        root = next(one.path for one in self._plan.selections if is_within(path, (one.path,)))
        above = Path(root).parent
        *between, last = PurePath(path).relative_to(above).parts
        try:
            with ExitStack() as stack:
                above.mkdir(parents=True, exist_ok=True)
                parent = stack.enter_context(opened(above))
                for name in between:
                    above /= name
                    actual = _staged_name(name) if staging and str(above) in self._staged else name
                    parent = stack.enter_context(opened(actual, parent, os.O_DIRECTORY))
                yield parent, last
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else error
            raise HostError(f"{path} cannot be restored: {reason}") from error


def _staged_name(name: str) -> str:
    return STAGED_PREFIX + digest_of(name.encode())[:16]


def _kind(name: str, parent: int) -> int:
    try:
        return stat.S_IFMT(os.lstat(name, dir_fd=parent).st_mode)
    except FileNotFoundError:
        return 0


def _delete(name: str, parent: int) -> None:
    if kind := _kind(name, parent):
        (shutil.rmtree if kind == stat.S_IFDIR else os.unlink)(name, dir_fd=parent)


def _copy(name: str, parent: int, copy: Path) -> None:
    copy.parent.mkdir(parents=True, exist_ok=True)
    if _kind(name, parent) == stat.S_IFLNK:
        copy.symlink_to(os.readlink(name, dir_fd=parent))
        return
    copy.touch(0o600)
    with opened(name, parent) as descriptor, opened(copy) as written:
        shutil.copyfile(f"/proc/self/fd/{descriptor}", copy)
        os.fsync(written)


def _create(name: str, parent: int, entry: Entry, content: bytes) -> None:
    if entry.kind == "link":
        os.symlink(content, name, dir_fd=parent)
        os.chown(name, *_ids(entry), dir_fd=parent, follow_symlinks=False)
    elif entry.kind == "directory":
        os.mkdir(name, 0o700, dir_fd=parent)
        with opened(name, parent, os.O_DIRECTORY) as descriptor:
            _set_attributes(descriptor, entry)
    else:
        descriptor = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=parent)
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            _set_attributes(descriptor, entry)
            os.fsync(descriptor)


def _set_attributes(descriptor: int, entry: Entry) -> None:
    os.fchown(descriptor, *_ids(entry))  # first, because it clears set-id bits and capabilities
    for name in read_xattrs(descriptor).keys() - entry.xattrs.keys():
        os.removexattr(descriptor, name)
    for name, value in entry.xattrs.items():
        os.setxattr(descriptor, name, bytes.fromhex(value))
    os.fchmod(descriptor, entry.mode)


def _ids(entry: Entry) -> tuple[int, int]:
    user, group = entry.user, entry.group
    try:
        uid = int(user) if user.isdecimal() else pwd.getpwnam(user).pw_uid
        return uid, int(group) if group.isdecimal() else grp.getgrnam(group).gr_gid
    except KeyError:
        raise ValueError(f"the file's owner {user}:{group} does not exist on this server") from None
