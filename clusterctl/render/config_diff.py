"""Shows how two versions of synchronised files differ."""

import difflib
import stat
from collections.abc import Iterator, Mapping

from clusterctl.text.table import clean
from clusterctl.text.translating import verbatim
from reconciler.config_sync.manifest import Entry, Manifest, differences, is_within

MAX_LINES = 5000
"""Line limit for a comparison, whose time grows quadratically."""


def diff_lines(
    old: Manifest, new: Manifest, contents: Mapping[str, bytes], *, secrets: bool
) -> Iterator[str]:
    """Yield a heading for each file that differs, followed by the file's differences."""
    private = {entry.path for entry in (*old.entries, *new.entries) if _is_private(entry)}
    for before, after in differences(old.entries, new.entries):
        entry = next(one for one in (after, before) if one is not None)
        yield clean(f"{'changed' if before and after else 'added' if after else 'removed'} {entry}")
        if before and after:
            yield from (clean(f"  {line}") for line in _attributes(before, after))
        one, other = (
            contents[side.digest] if side and side.digest else b"" for side in (before, after)
        )
        if one != other and not secrets and is_within(entry.path, private):
            yield "  the file is not world-readable; --show-secrets shows the content"
        elif one != other:
            yield from (verbatim(clean(f"  {line.expandtabs()}")) for line in _content(one, other))


def _is_private(entry: Entry) -> bool:
    return not entry.mode & (stat.S_IXOTH if entry.kind == "directory" else stat.S_IROTH)


def _attributes(before: Entry, after: Entry) -> Iterator[str]:
    for form in ("{0.kind}", "owner {0.user}:{0.group}", "mode {0.mode:04o}"):
        if not after.key and form.format(before) != form.format(after):
            yield f"{form.format(before)} → {form.format(after)}"
    if names := {name for name, _ in before.xattrs.items() ^ after.xattrs.items()}:
        yield f"extended attributes: {', '.join(sorted(names))}"


def _content(before: bytes, after: bytes) -> list[str]:
    old, new = (content.decode(errors="replace").splitlines() for content in (before, after))
    if b"\0" in before + after or old == new or max(len(old), len(new)) > MAX_LINES:
        return [f"content differs: {len(before)} → {len(after)} bytes"]
    return list(difflib.unified_diff(old, new, lineterm=""))[2:]
