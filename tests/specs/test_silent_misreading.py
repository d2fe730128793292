"""What could be read as something else than was meant, with danger, is refused or told: at its
line, with what it would have meant."""

from collections.abc import Mapping

import pytest

from reconciler.plugin import Registry
from specs.errors import SpecErrors
from specs.loading.load import Source, load
from specs.loading.yaml_text import Text, parse
from specs.rules.check import check
from tests.specs.catalogue import Catalogue
from tests.specs.sets import GROUP, joined, only, refused

REGISTRY = Registry.discover()
EMPTY = GROUP.replace("  servers: [n1, n2, n3]\n", "  servers:\n  # - n1\n  # - n2\n")
SERVER = """\
apiVersion: clusterctl/v1
kind: Server
metadata: {name: n1}
spec:
  addresses: {private: 10.77.1.11}
"""
PINNED = """\
  fencing:
    levels:
      - type: redfish
        address: 10.77.3.11
        user: admin
        passwordFrom: {file: /etc/secret}
        fingerprint:
"""


def resource(fields: str, kind: str = "application") -> str:
    return (
        f"apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {{name: a}}\nspec:\n  group: web\n"
        f"  type: {kind}\n{fields}"
    )


# -- keys without a value --------------------------------------------------------------------------


def test_a_list_whose_entries_are_comments_does_not_mean_all() -> None:
    assert str(only(refused(EMPTY))) == (
        "web.yaml:6:3  spec.servers: the key has no value, which would select the default: "
        "all servers, by name; write "
        "a value, or leave the key out [E0104]"
    )


@pytest.mark.parametrize("nothing", ["", " null", " ~"])
@pytest.mark.parametrize("key", ["serverGroups", "servers"])
def test_no_list_may_be_nothing_in_any_spelling(key: str, nothing: str) -> None:
    text = GROUP.replace("servers: [n1, n2, n3]", f"{key}:{nothing}")
    assert only(refused(text)).path == f"spec.{key}"


@pytest.mark.parametrize(
    ("text", "path", "meant"),
    [
        (resource("  command: [x]\n  user:\n"), "spec.user", "the agent's user"),
        (resource("  command: [x]\n  dependsOn:\n"), "spec.dependsOn", "by type"),
        (
            resource("  command: [x]\n  startedWhen:\n"),
            "spec.startedWhen",
            "counts as started once it is executed",
        ),
        (SERVER + "  fencing:\n  # levels: []\n", "spec.fencing", "the server cannot be fenced"),
        (SERVER + PINNED, "spec.fencing.levels[0].fingerprint", "not pinned"),
    ],
)
def test_an_empty_key_says_what_it_would_mean(text: str, path: str, meant: str) -> None:
    with pytest.raises(SpecErrors) as caught:
        load([Source("a.yaml", text.encode())], REGISTRY)
    problem = only(caught.value.problems)
    assert problem.path == path
    assert meant in problem.message
    assert text.splitlines()[problem.line - 1].strip().startswith(path.rpartition(".")[2])


def test_programs_write_null_for_a_scalar_that_is_absent() -> None:
    text = resource("  command: [x]\n  user: null\n")
    assert load([Source("a.yaml", text.encode())], REGISTRY).resources


def test_what_an_older_version_took_is_read_as_it_was() -> None:
    """Agents must go on after an upgrade."""
    specs = load([Source("Group/web", EMPTY.encode(), stored=True)], Catalogue())
    assert specs.groups["web"].spec.servers is None


# -- ends of lines ---------------------------------------------------------------------------------


@pytest.mark.parametrize("end", ["\r", "\r\n", "\n"])
def test_no_object_is_lost_whatever_ends_the_lines(end: str) -> None:
    text = joined(GROUP, GROUP.replace("name: web", "name: other")).replace("\n", end)
    specs = load([Source("a.yaml", text.encode())], Catalogue())
    assert [(str(ref), item.line) for ref, item in specs.objects.items()] == [
        ("Group/other", 8),
        ("Group/web", 1),
    ]
    again = [Source("s", item.text.encode(), stored=True) for item in specs.objects.values()]
    assert list(load(again, Catalogue()).objects) == list(specs.objects)


def test_lines_may_end_in_several_ways() -> None:
    text = f"{GROUP}\r---\r{GROUP.replace('name: web', 'name: other')}"
    assert len(load([Source("a.yaml", text.encode())], Catalogue()).objects) == 2


def test_one_text_is_one_object() -> None:
    """Whoever cuts a file apart must know every end of a line that the parser knows."""
    (fault,) = parse(Text("a: 1\r---\rb: 2\r", 1)).faults
    assert (fault.line, fault.message) == (
        2,
        "a second object begins here: end the line before its --- with LF",
    )


def test_a_stored_text_stays_the_object_that_it_was() -> None:
    text = joined(GROUP, GROUP.replace("name: web", "name: other")).replace("\n", "\r")
    specs = load([Source("Group/other", text.encode(), stored=True)], Catalogue())
    assert [str(ref) for ref in specs.objects] == ["Group/other"]


# -- characters of text programs -------------------------------------------------------------------


def warned(text: str) -> Mapping[str, str]:
    specs = load([Source("a.yaml", text.encode())], REGISTRY)
    return {p.path: p.message for p in check(specs) if p.code == "W0615"}


@pytest.mark.parametrize(
    ("word", "said"),
    [
        ("\u201c60\u201d", "the quote \u201c (U+201C) instead of"),
        ("--name=\u2018a\u2019", "the quote \u2018 (U+2018)"),
        ("\u2013l", "the dash \u2013 (U+2013) instead of -"),
        ("/srv\u00a0", "an invisible character (U+00A0)"),
    ],
)
def test_typed_characters_of_a_wiki_are_told_where_a_program_gets_them(
    word: str, said: str
) -> None:
    found = warned(resource(f'  command: [x, ok, "{word}"]\n  env: {{GOOD: ok, BAD: "{word}"}}\n'))
    assert list(found) == ["spec.command[2]", "spec.env.BAD"]
    assert said in found["spec.command[2]"]


@pytest.mark.parametrize(
    "word", ["It\u2019s fine", "a \u2013 b", "Müller", "日本", "-l", "a \u201cb\u201d c"]
)
def test_text_may_be_text(word: str) -> None:
    assert warned(resource(f'  command: [x, "{word}"]\n')) == {}


def script(*lines: str) -> str:
    text = "".join(f"      {line}\n" for line in lines)
    return resource(f"  start:\n    text: |\n{text}", "script")


@pytest.mark.parametrize(
    ("line", "told"),
    [
        ("rm -rf \u201c/srv/old data\u201d", True),
        ("ls \u2013l", True),
        ('echo "It is \u201cfine\u201d \u2013 really"', False),
        ("true  # it\u2019s \u201cfine\u201d", False),
        ("echo It\u2019s", False),
    ],
)
def test_a_shell_script_that_was_copied_from_a_wiki(line: str, told: bool) -> None:
    found = warned(script("#!/bin/sh", "true", line))
    assert list(found) == ["spec.start.text"] * told
    assert not told or "line 3 of the script has" in found["spec.start.text"]


def test_quotes_are_text_to_other_interpreters() -> None:
    assert warned(script("#!/usr/bin/python3", "print('a') # \u201c", "x = \u201c")) == {}
