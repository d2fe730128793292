"""Runs git without a terminal and with a timeout. Git handles its own credentials."""

import asyncio
import os
import re
import signal
from contextlib import suppress
from pathlib import Path

from reconciler.decide.records.sync import Commit

TIMEOUT_S = 120.0
SUBMODULE = "160000"
"""The mode of a submodule in git's index."""
_END_S = 2.0
_OF_A_HOOK = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY", "GIT_PREFIX")
"""Variables that git sets for hooks; they would misdirect a `sync --once` run in a hook."""


class GitError(Exception):
    """Raised if git fails. The message is git's reason, on one line and without credentials."""


async def git(directory: Path, *arguments: str) -> str:
    """Run a git command, and return its output. Raises `GitError`."""
    environment = {name: value for name, value in os.environ.items() if name not in _OF_A_HOOK}
    # Without optional locks, our `git status` never makes an operator's `git commit` fail.
    environment |= {"GIT_TERMINAL_PROMPT": "0", "GIT_OPTIONAL_LOCKS": "0", "LC_ALL": "C"}
    try:
        process = await asyncio.create_subprocess_exec(
            *("git", "-C", str(directory), *arguments),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env=environment,
            start_new_session=True,  # ssh finds no terminal to ask on, and ends with git
        )
    except OSError as error:
        raise GitError(f"git cannot be run: {error.strerror}") from None
    try:
        async with asyncio.timeout(TIMEOUT_S):
            output, errors = await process.communicate()
    except TimeoutError:
        raise GitError(f"git {arguments[0]} took longer than {TIMEOUT_S:g} s") from None
    finally:
        await _end(process)
    if process.returncode:
        raise GitError(_reason(errors.decode(errors="replace")) or f"git {arguments[0]} failed")
    return output.decode(errors="replace")


async def _end(process: asyncio.subprocess.Process) -> None:
    # On SIGTERM git removes its lock files.
    for number in (signal.SIGTERM, signal.SIGKILL):
        if process.returncode is None:
            with suppress(ProcessLookupError, TimeoutError):
                os.killpg(process.pid, number)
                await asyncio.wait_for(process.communicate(), _END_S)  # noqa: TID251 (cleanup)


def _reason(errors: str) -> str:
    """Extract the reason from git's error output: the first fatal line and the line before it.

    The preceding line has the message from ssh or the remote server. If the checkout belongs to
    another user, git's advice is appended.
    """
    lines = [line.strip() for line in errors.splitlines() if line.strip()]
    end = next((n for n, line in enumerate(lines, 1) if line.startswith("fatal: ")), len(lines))
    text = "; ".join(line.removeprefix("fatal: ").rstrip(".") for line in lines[:end][-2:])
    if remedy := next((line for line in lines[end:] if "safe.directory" in line), ""):
        text += f"; next, as the user who runs `clusterctl sync`: {remedy}"
    return without_credentials(text)[:500]


def without_credentials(text: str) -> str:
    """Remove user names from the URLs in a text, because a user name may be a token."""
    return re.sub(r"(https?://)[^/\s]*@", r"\1", text)


async def commit_of(directory: Path, name: str) -> Commit | None:
    """Return the commit that `name` refers to; None if the repository has no commits yet."""
    shape = "--format=%H%x00%an <%ae>%x00%s"
    options = ("-1", "--ignore-missing", "--no-show-signature", shape)
    found = (await git(directory, "log", *options, name, "--")).strip()
    if not found:
        return None
    number, author, subject = found.split("\0", 2)
    return Commit(id=number, author=author[:200], subject=subject[:200])


async def descends(directory: Path, commit: Commit, ancestor: Commit) -> bool:
    """Return whether `ancestor` is known to be `commit`, or part of its history."""
    if commit.id == ancestor.id:
        return True
    try:
        await git(directory, "merge-base", "--is-ancestor", "--", ancestor.id, commit.id)
    except GitError:
        return False
    return True
