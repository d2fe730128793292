"""The check of `make lint` finds texts in the source, and faults in a catalogue."""

from pathlib import Path

import polib
import pytest

from clusterctl.language import catalogue
from tests.clusterctl.language import __main__ as tool
from tests.clusterctl.language import catalogues
from tests.clusterctl.language.extract import Text, texts_of

SOURCE = '''
"""Not shown to anybody."""
@click.command()
def command(n):
    """Count the
    disks."""
    if n == "not a message":
        raise Failure(f"; found {n} disk{'' if n == 1 else 's'}", 2, "clusterctl get all")
    return _("Save {name}", name=n), "word"
'''


def test_texts_are_found_in_modules_and_pages() -> None:
    found = [text.english for text in texts_of("clusterctl/cli/commands/x.py", SOURCE)]
    assert found == ["Count the disks.", "found {0} disk", "found {0} disks", "Save {name}"]
    page = """<p title="{{ _('Open') }}">{{ _("It's "\n "{n}", n=1) }}"""
    assert [text.english for text in texts_of("x.html", page)] == ["Open", "It's {n}"]


@pytest.mark.parametrize(
    ("known", "expected"),
    [
        ({"use {0} --yes": "--yes {0:text}"}, []),
        ({"old": "x"}, ["missing", "stale"]),
        ({"use {0} --yes": "--yes"}, ["wrong"]),
        ({"use {0} --yes": "--yes {0} {1}"}, ["wrong"]),
        ({"use {0} --yes": "--yes {0:txt}"}, ["wrong"]),
        ({"use {0} --yes": "--yes {0} {"}, ["wrong"]),
        ({"use {0} --yes": "{0}"}, ["wrong"]),
    ],
)
def test_faults_of_a_catalogue_are_named(known: dict[str, str], expected: list[str]) -> None:
    texts = {"use {0} --yes": ("x.py", Text("use {0} --yes"))}
    assert [kind for kind, _ in catalogues.problems(texts, known)] == expected


def test_commands_read_what_the_tool_and_an_editor_write(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(catalogue, "FOLDER", tmp_path)
    path, known = catalogue.path_of("xx"), {'a "b"\n\\r': '"c"\nd'}
    catalogues.write(path, {text: ("x.py", Text(text)) for text in (*known, "new")}, known, {})
    written = path.read_text()
    assert '#. TRANSLATE, from x.py\nmsgid "new"\nmsgstr ""' in written
    path.write_text(written + '\nmsgid ""\n"long "\n"text"\nmsgstr ""\n"wrap"\n"ped"\n')
    assert catalogue.translations("xx") == catalogues.read(path) == known | {"long text": "wrapped"}


def texts(*english):
    return {text: ("x.py", Text(text)) for text in english}


def test_a_reworded_text_keeps_its_translation_as_a_draft_that_users_never_see(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(catalogue, "FOLDER", tmp_path)
    path, old = catalogue.path_of("fuzzy"), "the server {0} is away"
    known = {old: "A {0}", "zero": "Z", "something else entirely": "B"}
    catalogues.write(path, texts(*known), known, {})
    for new in ("the server {0} is unreachable", "server {0} is unreachable"):
        for _ in range(2):
            catalogues.update(path, texts(new, "unrelated", "zero"))
            (draft,) = polib.pofile(str(path)).fuzzy_entries()
            assert (draft.previous_msgid, draft.msgid, draft.msgstr) == (old, new, "A {0}")
    assert catalogue.translations("fuzzy") == catalogues.read(path) == {"zero": "Z"}


@pytest.mark.parametrize(
    ("known", "lint", "release"),
    [({"use {0}": "{0}"}, 0, 0), ({"take {0}": "{0}"}, 0, 1), ({"use {0}": "x"}, 1, 1)],
)
def test_only_a_release_needs_complete_catalogues(monkeypatch, known, lint, release):
    monkeypatch.setattr(tool, "all_texts", lambda: texts("use {0}"))
    monkeypatch.setattr(catalogues, "read", lambda _: known)
    assert tool.main(check=True, complete=False) == lint
    assert tool.main(check=True, complete=True) == release
