"""Statically analyses a shell script and the local scripts that it calls.

A command is `sure` if it runs unconditionally whenever the script succeeds. Only such commands may
cause the cluster to stop something, because a wrapper script often manages several workloads and
selects one with a condition.
"""

import asyncio
import posixpath
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import lru_cache

from reconciler.ports.host import HostError
from reconciler.ports.processes import REMOTE_ENGINE
from specs.program import DEFAULT_PATH

MAX_DEPTH = 4
MAX_SCRIPTS = 16
MAX_LOOKUPS = 200
MAX_STATEMENTS = 5000
_MAX_NESTING = 20
_MAX_WORD = 4096
_TURN = 100
"""Yield to the agent's other tasks after this many statements."""
UNKNOWN = "$?"
"""Placeholder for a value that is known only at run time."""

_SYSTEM = ("/bin", "/sbin", "/usr/bin", "/usr/sbin")
_SHELLS = ("sh", "bash", "dash", "ksh", "zsh")
_KNOWN = (
    *("service", "invoke-rc.d", "docker", "podman", "apachectl", "apache2ctl"),
    *("mysqld_safe", "mariadbd-safe"),
    *("init-functions", "ocf-shellfuncs", ".ocf-shellfuncs"),
)
"""Scripts of the Linux distribution that are not analysed.

Their text reveals nothing about the workload that calls them.
"""
_LAUNCHERS = ("exec", "command", "env", "nohup", "setsid", "nice", "timeout", "flock", "sudo")
_OTHER_USER = ("su", "runuser")
_OPENS = ("if", "while", "until", "for", "select")
_KEYWORDS = (*_OPENS[:3], "then", "elif", "else", "fi", "do", "done", "esac", "{", "}", "!")
_TOKEN = re.compile(
    r"""\#[^\n]*|\d?[<>]+&?[ \t]*[^\s;&|()]*|&>+[ \t]*[^\s;&|()]*|;;|&&|\|\||\([ \t]*\)|[;&|()\n]"""
    r"""|(?:'[^']*+'|"(?:\\.|[^"\\])*+"|\$\((?:[^()]|\([^()]*+\))*+\)|`[^`]*+`"""
    r"""|\\.|[^\s;&|()<>])++""",
    re.S,
)
_HERE_DOCUMENT = re.compile(r"""(?<!<)<<-?[ \t]*["'\\]?([A-Za-z_]\w*)""")
_PART = re.compile(r"""'([^']*)'|"((?:\\.|[^"\\])*+)"|((?:\\.|[^'"\\])++)""", re.S)
_EXPANSION = re.compile(
    r"\\(.)|\$\{(\w+)(?::?[-=]([^{}$]*))?\}|\$([A-Za-z_]\w*|\d)"
    r"|\$\((?:[^()]|\([^()]*+\))*+\)|`[^`]*+`|\$\{[^}]*+\}|\$.",
    re.S,
)
_OWN_DIRECTORY = re.compile(r"""\$\(dirname "?\$(?:0|\{0\}|\{BASH_SOURCE\[0\]\})"?\)|\$\{0%/\*\}""")
_ASSIGNMENT = re.compile(r"([A-Za-z_]\w*)=(.*)", re.S)

Reader = Callable[[str], Awaitable[str | None]]
_Statement = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Call:
    """One command of a script, with its variables expanded.

    `script` names the called script that contains the command; it is "" for the top-level script.
    """

    words: tuple[str, ...]
    sure: bool
    script: str = ""


@dataclass(slots=True)
class Calls:
    """The result of analysing a script.

    `texts` are the scripts that were read, by path. `unread` are the scripts that were skipped
    because of a limit or an error. `looked` are all paths whose content affects the result.
    """

    commands: list[Call] = field(default_factory=list)
    texts: dict[str, str] = field(default_factory=dict)
    unread: list[str] = field(default_factory=list)
    looked: dict[str, str | None] = field(default_factory=dict)


@dataclass(slots=True)
class _Shell:
    """The simulated state of one shell process while a script is analysed."""

    variables: dict[str, str]
    directory: str
    depth: int = 0
    script: str = ""
    functions: dict[str, list[_Statement]] = field(default_factory=dict)
    may_have_ended: bool = False


@dataclass(slots=True)
class _Block:
    """An `if`, loop or `case` whose end has not been reached yet.

    For a `case`, `word` is the value that the remaining patterns are compared with.
    """

    sure: bool = False
    skipped: bool = False
    word: str | None = None


async def calls_of(
    text: str,
    arguments: Sequence[str],
    variables: Mapping[str, str],
    directory: str,
    read: Reader,
    shared: Sequence[str] = (),
) -> Calls:
    """Return the commands of a shell script and of the scripts that it calls.

    `shared` lists the mount points of the group's disks, whose files exist only on the owner.
    """
    walk, shell = _Walk(read, shared), _Shell(dict(variables), directory)
    if is_shell(text):
        await walk.run(_statements(text), shell, [UNKNOWN, *arguments], sure=True)
    return walk.found


def is_below(path: str, directories: Sequence[str]) -> bool:
    return any(path.startswith(f"{one.rstrip('/')}/") for one in directories)


def is_shell(text: str) -> bool:
    first = text.partition("\n")[0]
    return not first.startswith("#!") or any(_base(word) in _SHELLS for word in first.split())


class _Walk:
    def __init__(self, read: Reader, shared: Sequence[str]) -> None:
        self.found, self._read, self._shared = Calls(), read, shared
        self._left, self._nesting = MAX_STATEMENTS, 0

    async def run(
        self, statements: list[_Statement], shell: _Shell, arguments: list[str], *, sure: bool
    ) -> None:
        blocks: list[_Block] = []
        at, is_chained = 0, False
        self._nesting += 1
        while at < len(statements):
            head, *rest = statement = statements[at]
            at, self._left = at + 1, self._left - 1
            if self._left < 0 or self._nesting > _MAX_NESTING:
                self.found.unread.append(shell.script)
                break
            if not self._left % _TURN:
                await asyncio.sleep(0)
            if head == "()":
                end = _end_of_body(statements, at)
                shell.functions[rest[0]], at = statements[at:end], end
            elif head in ("{", "("):
                blocks.append(_Block(sure=not is_chained))
            elif head in _OPENS:
                blocks.append(_Block())
                shell.variables.update(dict.fromkeys(rest[:1], UNKNOWN))
            elif head == "case":
                word = "".join(_expanded(rest[0], shell, arguments)) if rest else UNKNOWN
                blocks.append(_Block(word=UNKNOWN if is_chained else word))
            elif head == "pattern)" and blocks:
                _choose(blocks[-1], [_value(one, shell, arguments) for one in rest])
            elif head in ("fi", "done", "esac", "}", ")"):
                del blocks[-1:]
            elif head not in (*_KEYWORDS, "&&") and not any(one.skipped for one in blocks):
                is_reached = not is_chained and all(one.sure for one in blocks)
                is_sure = sure and is_reached and not shell.may_have_ended
                await self._statement(statement, shell, arguments, sure=is_sure)
                leaves = head in ("exit", "return") or (head == "exec" and bool(rest))
                if leaves and is_reached:
                    shell.may_have_ended |= head != "return"
                    break
                # An exit with an error means that the start or stop failed; it does not select a
                # workload.
                shell.may_have_ended |= leaves and not re.fullmatch(r"[1-9]\d*", "".join(rest))
            is_chained = head == "&&"
        self._nesting -= 1

    async def _statement(
        self, statement: _Statement, shell: _Shell, arguments: list[str], *, sure: bool
    ) -> None:
        raw = list(statement[statement[0] in ("export", "local", "readonly", "declare") :])
        given: dict[str, str] = {}
        while raw and (match := _ASSIGNMENT.fullmatch(raw[0])):
            given[match[1]] = _value(match[2], shell, arguments)
            del raw[0]
        words = [word for one in raw for word in _expanded(one, shell, arguments)]
        if not words:
            shell.variables.update(given if sure else dict.fromkeys(given, UNKNOWN))
        elif words[0] in ("read", "unset", "getopts"):
            shell.variables.update(dict.fromkeys(words[1:], UNKNOWN))
        elif words[0] == "shift" and sure and len(words) == 1:
            del arguments[1:2]
        elif words[0] == "shift" or words[:2] == ["set", "--"]:
            arguments[1:] = [UNKNOWN] * 9
        elif words[0] == "eval":
            shell.may_have_ended = True  # it may have set any variable
        elif words[0] == "cd":
            shell.directory = posixpath.join(shell.directory, words[-1]) if sure else UNKNOWN
        elif words[0] in shell.functions:
            await self.run(shell.functions[words[0]], shell, [arguments[0], *words[1:]], sure=sure)
        elif words[0] in (".", "source") and len(words) > 1:
            await self._source(words[1], shell, arguments, sure=sure)
        else:
            await self._command(words, shell, shell.variables | given, sure=sure)

    async def _source(self, name: str, shell: _Shell, arguments: list[str], *, sure: bool) -> None:
        if _base(name) in _KNOWN:
            return
        path, text = await self._find(name, shell, shell.variables)
        if text is None and (
            "$" in path or path in self.found.unread or is_below(path, self._shared)
        ):
            shell.may_have_ended = True  # it may have set any variable
        elif text is not None:
            caller, shell.script = shell.script, path
            await self.run(_statements(text), shell, arguments, sure=sure)
            shell.script = caller

    async def _command(
        self, words: list[str], shell: _Shell, variables: dict[str, str], *, sure: bool
    ) -> None:
        words, is_same_user = _launched(words, variables)
        if not words:
            return
        sure = sure and is_same_user and not is_remote(variables)
        self.found.commands.append(Call(tuple(words), sure, shell.script))
        child = _Shell(variables, shell.directory, shell.depth, shell.script)
        is_interpreted = _base(words[0]) in _SHELLS or _base(words[0]).startswith("python")
        if is_interpreted:
            options = next((n for n, one in enumerate(words) if n and one[:1] != "-"), len(words))
            is_text = any(re.fullmatch(r"-[a-z]*c", one) for one in words[1:options])
            if is_text and words[options:] and _base(words[0]) in _SHELLS:
                given = words[options + 1 :] or [UNKNOWN]
                await self.run(_statements(words[options]), child, given, sure=sure)
            if is_text or not words[options:]:
                return
            words, interpreter = [posixpath.join(".", words[options]), *words[options + 1 :]], words
            is_interpreted = _base(interpreter[0]) in _SHELLS
        if _base(words[0]) in _KNOWN:
            return
        path, text = await self._find(words[0], shell, variables)
        if text is not None and is_shell(text) and (is_interpreted or not path.endswith(".py")):
            child.depth, child.script = shell.depth + 1, path
            await self.run(_statements(text), child, [path, *words[1:]], sure=sure)

    async def _find(
        self, name: str, shell: _Shell, variables: Mapping[str, str]
    ) -> tuple[str, str | None]:
        """Return the path and text of a called script.

        A bare name in a system directory is a tool of the distribution, and is not read.
        """
        found, path = self.found, name
        search = variables.get("PATH", DEFAULT_PATH).split(":")
        for place in [""] if "/" in name else [one for one in search if one not in _SYSTEM]:
            path = posixpath.normpath(posixpath.join(shell.directory, place, name))
            if "$" in path or not re.fullmatch(r"[^\0\n\[]+", name):
                continue
            if path not in found.looked and ("/" in name or len(found.looked) < MAX_LOOKUPS):
                found.looked[path] = await self._text(path)
            text = found.looked.get(path)
            if text is None or (posixpath.dirname(path) in _SYSTEM and not is_shell(text)):
                continue
            is_new = path not in found.texts
            if shell.depth >= MAX_DEPTH or (is_new and len(found.texts) >= MAX_SCRIPTS):
                found.unread.append(path)
                break
            found.texts[path] = text
            return path, text
        return path, None

    async def _text(self, path: str) -> str | None:
        if len(self.found.looked) < 2 * MAX_LOOKUPS and not self.found.unread:
            with suppress(HostError):
                return await self._read(path)
        self.found.unread.append(path)  # one disk that hangs must not cost a timeout for each path
        return None


def is_remote(variables: Mapping[str, str]) -> bool:
    """Return whether these variables may make docker or podman use a non-default engine."""
    return any(map(variables.get, REMOTE_ENGINE))


def assignments(text: str) -> dict[str, str]:
    """Parse the variable assignments of a systemd `EnvironmentFile=`."""
    found = (_ASSIGNMENT.fullmatch(line.strip()) for line in text.splitlines())
    return {match[1]: match[2].strip("\"'") for match in found if match}


def _launched(words: list[str], variables: dict[str, str]) -> tuple[list[str], bool]:
    """Remove prefixes such as `exec` and `env` from a command.

    Return the remaining words, and whether the command still runs as the same user.
    """
    is_same_user = True
    while words and (launcher := _base(words[0])) in (*_LAUNCHERS, *_OTHER_USER):
        words = words[1:]
        is_same_user &= launcher not in _OTHER_USER
        if launcher in (*_OTHER_USER, "flock") and "-c" in words[:-1]:
            return ["sh", "-c", words[words.index("-c") + 1]], is_same_user
        if launcher == "command" and words[:1] in (["-v"], ["-V"]):
            return [], is_same_user
        while words and re.match(r"-|\d|\w+=", words[0]):
            if match := _ASSIGNMENT.fullmatch(words[0]):
                variables[match[1]] = match[2]
            is_same_user &= not words[0].startswith(("-u", "--user"))
            words = words[2:] if words[0] in ("-u", "-g", "--user") else words[1:]
        words = words[launcher == "flock" :]
    return words, is_same_user


def _choose(block: _Block, patterns: list[str]) -> None:
    """Record whether a branch of a `case` is taken always, possibly or never."""
    word = block.word
    if word is not None and "$" in word + "".join(patterns):
        block.word, block.sure, block.skipped = UNKNOWN, False, False
        return
    block.sure = word is not None and any(fnmatchcase(word, one) for one in patterns)
    block.skipped, block.word = not block.sure, None if block.sure else word


def _end_of_body(statements: list[_Statement], start: int) -> int:
    depth = 0
    for at in range(start, len(statements)):
        depth += {"{": 1, "(": 1, "}": -1, ")": -1}.get(statements[at][0], 0)
        if depth <= 0:
            return at + 1
    return len(statements)


@lru_cache(maxsize=128)  # a script may be called many times, and each stray check follows it anew
def _statements(text: str) -> list[_Statement]:
    """Split a script into commands and keywords, without comments and redirections.

    In the result, "&&" stands for both "&&" and "||". "()" begins a function, and "pattern)" begins
    a branch of a `case`.
    """
    found: list[_Statement] = []
    words: list[str] = []
    is_pattern = False
    code = _OWN_DIRECTORY.sub("${0_DIRECTORY}", _without_documents(text).replace("\\\n", " "))
    for piece in (*_TOKEN.findall(code), "\n"):
        if re.match(r"#|\d?[<>]|&>", piece):
            continue
        if is_pattern and piece != "esac":
            if piece == ")":
                found.append(("pattern)", *words))
                words, is_pattern = [], False
            elif piece not in ("(", "|", "\n"):
                words.append(piece)
        elif re.fullmatch(r"\(\s*\)", piece) or (words[:1] == ["function"] and words[1:]):
            found += [("()", words[-1])] if words else []
            found += [(piece,)] if piece == "{" else []
            words = []
        elif piece in (";", ";;", "&", "|", "&&", "||", "(", ")", "\n"):
            found += [tuple(words)] if words else []
            found += [("&&",)] if piece in ("&&", "||") else []
            found += [(piece,)] if piece in ("(", ")") else []
            words, is_pattern = [], piece == ";;"
        elif not words and piece in _KEYWORDS:
            found.append((piece,))
            is_pattern = False
        elif len(words) == 2 and (words[0], piece) == ("case", "in"):
            found.append(tuple(words))
            words, is_pattern = [], True
        else:
            words.append(piece)
    return found


def _without_documents(text: str) -> str:
    kept, end = [], ""
    for line in text.splitlines():
        if end:
            end = "" if line.strip() == end else end
            continue
        kept.append(line)
        if not line.lstrip().startswith("#") and (match := _HERE_DOCUMENT.search(line)):
            end = match[1]
    return "\n".join(kept)


def _expanded(word: str, shell: _Shell, arguments: list[str]) -> list[str]:
    if word in ('"$@"', "$@", "$*", '"${@}"'):
        return arguments[1:]
    value = _value(word, shell, arguments)
    return [value] if '"' in word or "'" in word else value.split()


def _value(word: str, shell: _Shell, arguments: list[str]) -> str:
    def replacement(match: re.Match[str]) -> str:
        name, default = match[2] or match[4] or "", match[3]
        if name == "0_DIRECTORY":
            return posixpath.dirname(arguments[0]) or UNKNOWN
        if name.isdecimal():
            return "".join(arguments[int(name[:4]) :][:1]) or default or ""
        is_set_later = name.startswith(("CLUSTER_", "CLP_", "ARMS_", "OCF_", "HOSTNAME"))
        unset = UNKNOWN if default is None or is_set_later else default
        return match[1] or shell.variables.get(name) or unset

    value = "".join(
        single or _EXPANSION.sub(replacement, double or bare)
        for single, double, bare in _PART.findall(word)
    )
    return value if len(value) <= _MAX_WORD else UNKNOWN


def _base(path: str) -> str:
    return path.rpartition("/")[2]
