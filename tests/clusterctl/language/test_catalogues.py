"""The check of `make lint` finds texts in the source, and faults in a catalogue."""

from pathlib import Path

import pytest

from clusterctl.language import catalogue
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
    assert [one.partition(":")[0] for one in catalogues.problems(texts, known)] == expected


def test_commands_read_what_the_tool_and_an_editor_write(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(catalogue, "FOLDER", tmp_path)
    path, known = catalogue.path_of("xx"), {'a "b"\n\\r': '"c"\nd'}
    catalogues.write(path, {text: ("x.py", Text(text)) for text in (*known, "new")}, known)
    written = path.read_text()
    assert '#. TRANSLATE, from x.py\nmsgid "new"\nmsgstr ""' in written
    path.write_text(written + '\nmsgid ""\n"long "\n"text"\nmsgstr ""\n"wrap"\n"ped"\n')
    assert catalogue.translations("xx") == catalogues.read(path) == known | {"long text": "wrapped"}
