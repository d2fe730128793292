"""Finds the programs that a simple shell script calls.

The resource type `script` uses this to detect that a start script calls missing programs, and so
had no effect or cannot work on a server.
"""

import re
import shlex

_SHELLS = ("sh", "bash", "dash", "ksh", "busybox")
_WITHOUT_EFFECT = frozenset(
    (":", "cd", "echo", "exit", "export", "false", "readonly", "set", "true", "ulimit", "umask")
)
_BUILT_IN = _WITHOUT_EFFECT.union(
    (".", "alias", "command", "declare", "eval", "getopts", "hash", "kill", "let", "local"),
    ("printf", "pwd", "read", "return", "shift", "source", "times", "trap", "type", "unset"),
    ("wait",),
)
_CONDITIONS = frozenset(
    ("!", "[", "[[", "case", "for", "function", "if", "select", "test", "until", "while", "{")
)
_BETWEEN = frozenset(("&&", "||", ";", ";;"))
_ASSIGNMENT = re.compile(r"[A-Za-z_][A-Za-z0-9_]*=")
_PLAIN = re.compile(r"[A-Za-z0-9_./+-]+")


def programs_of(text: str) -> tuple[str, ...] | None:
    """Return every program that a shell script can call, or None if that cannot be determined."""
    first, _, body = text.partition("\n")
    if first.startswith("#!") and not any(word in first for word in _SHELLS):
        return None
    found: set[str] = set()
    for line in body.splitlines() if first.startswith("#!") else text.splitlines():
        named = _programs_in(line)
        if named is None:
            return None
        found |= named
    return tuple(sorted(found))


def surely_called(text: str) -> tuple[str, ...]:
    """Return the programs that the script always calls, or () if any call is conditional."""
    found = programs_of(text) or ()
    if "||" in text or "&&" in text or _CONDITIONS.intersection(found):
        return ()
    return tuple(name for name in found if name not in _BUILT_IN)


def _programs_in(line: str) -> set[str] | None:
    reader = shlex.shlex(line, posix=True, punctuation_chars=True)
    try:
        words = list(reader)
    except ValueError:
        return None  # a quoted text over several lines
    found, command = set[str](), list[str]()
    for word in (*words, ";"):
        if "`" in word or "$(" in word or word == "$":
            return None
        if word not in _BETWEEN:
            if set(word) & set("()<>&|"):
                return None
            command.append(word)
            continue
        while command and (command[0] == "exec" or _ASSIGNMENT.match(command[0])):
            command.pop(0)
        if command and command[0] not in _WITHOUT_EFFECT:
            if not _PLAIN.fullmatch(command[0]):
                return None
            found.add(command[0])
        command = []
    return found
