"""Files as people and programs save them are read as what they say."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from specs.editing.text_edit import data_of
from specs.errors import SpecErrors, SpecProblem
from specs.loading.load import ObjectRef, Source, SpecSet, load, read_sources
from specs.rules.check import errors_of
from tests.specs.catalogue import Catalogue
from tests.specs.sets import GROUP, SOUND, checked, joined, only, refused, replaced

OTHER = GROUP.replace("name: web", "name: other")


def names(text: str | bytes) -> list[str]:
    data = text.encode() if isinstance(text, str) else text
    return [str(ref) for ref in load([Source("a", data)], Catalogue()).objects]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
def test_a_mark_says_how_a_text_is_encoded(encoding: str) -> None:
    assert names(joined(GROUP, OTHER).encode(encoding)) == ["Group/other", "Group/web"]


def test_an_old_code_page_is_named() -> None:
    problem = only(refused(GROUP.replace("web", "wêb").encode("cp1252")))
    assert (problem.line, "save the file as UTF-8" in problem.message) == (4, True)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("name: web", "name: web\t# the web"),
        ("name: web", "name:\tweb"),
        ("metadata:", "metadata:\t"),
        ("[n1, n2, n3]", "[n1,\tn2, n3]\t \t"),
    ],
)
def test_tabs_between_words_are_blanks(old: str, new: str) -> None:
    specs = load([Source("a", GROUP.replace(old, new).encode())], Catalogue())
    item = specs.objects[ObjectRef("Group", "web")]
    assert "\t" in item.text
    assert specs.groups["web"].spec.servers == ("n1", "n2", "n3")


@pytest.mark.parametrize(("old", "new"), [("  name", "\tname"), ("name: web", "name: w\teb")])
def test_other_tabs_are_named(old: str, new: str) -> None:
    assert "a tab: indent with spaces" in only(refused(GROUP.replace(old, new))).message


def test_both_halves_of_a_character_are_one() -> None:
    text = (
        '{"apiVersion": "clusterctl/v1", "kind": "Group", "metadata": {"name": "web", '
        '"annotations": {"\\ud83d\\ude00": "\\ud842\\udfb7"}}}'
    )
    specs = load([Source("a.json", text.encode())], Catalogue())
    assert specs.groups["web"].metadata.annotations == {"\U0001f600": "\U00020bb7"}
    assert "unprintable" in only(refused(text.replace("\\udfb7", ""))).message


def test_the_version_of_yaml_that_this_is_may_be_said() -> None:
    assert names(f"%YAML 1.2\n---\n{GROUP}---\n{OTHER}") == ["Group/other", "Group/web"]
    assert "this is YAML 1.2" in refused(f"%YAML 1.1\n---\n{GROUP}")[0].message


@pytest.mark.parametrize("head", ["", "apiVersion: v1\nkind: List\nitems:\n"])
def test_a_list_of_objects_is_each_of_them(head: str) -> None:
    entries = [
        "- " + document.strip().replace("\n", "\n  ") + "\n  status: {phase: online}\n"
        for document in (GROUP, OTHER.replace("[n1, n2, n3]", "[n1]"))
    ]
    specs = load([Source("a", (head + "".join(entries)).encode())], Catalogue())
    assert specs.groups["other"].spec.servers == ("n1",)
    item = specs.objects[ObjectRef("Group", "other")]
    assert item.problem(("spec", "servers"), "", "W0603").line == 13 + head.count("\n")
    again = [Source("s", item.text.encode(), stored=True) for item in specs.objects.values()]
    assert load(again, Catalogue()).groups == specs.groups
    wrong = head + "".join(entries).replace("[n1]", "n1")
    assert only(refused(wrong)).line == 13 + head.count("\n")


def test_specs_of_a_directory_are_known_by_what_they_are(tmp_path: Path) -> None:
    """What is left out without a word could be removed by --prune."""
    ours, elsewhere = tmp_path / "ours", tmp_path / "elsewhere"
    ours.mkdir()
    elsewhere.mkdir()
    for name in ("a.YAML", "b.Yml", "c.json", "d.yaml.txt"):
        (ours / name).write_text(GROUP)
    (elsewhere / "e.yaml").write_text(GROUP)
    (ours / "link").symlink_to(elsewhere)
    (elsewhere / "circle").symlink_to(ours)
    for name in ("package.json", "notes.txt", "a.yaml~", "a.yaml.bak"):
        (ours / name).write_text("{}")
    found = [Path(source.name).name for source in read_sources([str(ours)], None)]
    assert found == ["a.YAML", "b.Yml", "c.json", "d.yaml.txt", "e.yaml"]
    (ours / "gone.yaml").symlink_to("/nowhere")
    with pytest.raises(SpecErrors, match=r"gone\.yaml  cannot be read: no such file"):
        read_sources([str(ours)], None)


def test_numbers_that_are_text_need_quotes() -> None:
    text = SOUND[-1].replace("http.server", "8080")
    assert "found a number: put it in quotes" in only(refused(text)).message


@pytest.mark.parametrize("last", ["0", "255"])
def test_no_machine_has_the_first_or_last_address_of_a_network(last: str) -> None:
    found = checked(*replaced("10.77.2.100/24", f"10.77.2.{last}/24"))
    problem = only([p for p in found if p.code == "E0304"])
    assert f"10.77.2.{last} is" in problem.message


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
def test_utf_16_is_known_without_its_mark(encoding: str) -> None:
    assert names(GROUP.encode(encoding)) == ["Group/web"]


def test_joined_files_have_a_mark_each() -> None:
    assert names(joined("\ufeff" + GROUP, "\ufeff" + OTHER)) == ["Group/other", "Group/web"]


def test_an_old_code_page_is_guessed_where_nothing_depends_on_it() -> None:
    text = "# Größe\n" + GROUP.replace("name: web", "name: web\n  annotations: {by: Müller}")
    warnings: list[SpecProblem] = []
    specs = load([Source("a", text.encode("cp1252"))], Catalogue(), warnings)
    assert specs.objects[ObjectRef("Group", "web")].text == text
    assert [(one.code, one.line) for one in warnings] == [("W0003", 1)]
    assert only(refused(text.replace("annotations", "labels").encode("cp1252"))).code == "E0003"


def test_agents_find_an_object_that_was_saved_with_cr_behind_a_comment() -> None:
    given = load([Source("a", f"# shop\n{GROUP}".replace("\n", "\r").encode())], Catalogue())
    stored = [Source("s", item.text.encode(), stored=True) for item in given.objects.values()]
    assert list(load(stored, Catalogue()).groups) == ["web"]


@pytest.mark.parametrize(
    "form",
    ["{}\n{}\n", "[{}]\n[]\n[{}]", "[{},\n" + " " * 2**18 + "{}]"],
    ids=["lines", "arrays", "long"],
)
def test_json_objects_may_follow_each_other(form: str) -> None:
    one, other = (json.dumps({**data_of(text), "status": {}}) for text in (GROUP, OTHER))
    assert names(one) == ["Group/web"]
    assert names(form.format(one, other)) == ["Group/other", "Group/web"]
    wrong = form.format(one, other.replace("servers", "sevrers"))
    assert only(refused(wrong)).line == len(wrong.splitlines())


def test_json_that_is_cut_off_is_not_a_shorter_list() -> None:
    whole = json.dumps([data_of(GROUP), data_of(OTHER)])
    assert only(refused(whole[:-1])).code == "E0004"


@pytest.mark.parametrize(
    ("old", "new", "line", "words"),
    [
        ("kind: ", "kind\uff1a", 2, "U+FF1A FULLWIDTH COLON"),
        ("apiVersion: ", "apiVersion:\xa0", 1, "U+00A0 NO-BREAK SPACE"),
        ("  name", "\xa0\xa0name", 4, "U+00A0 NO-BREAK SPACE"),
        ("n3]\n", "n3]\n" + OTHER, 7, "--- missing"),
        ("apiVersion", "// shop\napiVersion", 2, "line 1 begins with //"),
        ("n3]", "n3]\n  activationRetries: 2.0", 7, "with a decimal point"),
        ("n3]", "n3]\n  activationRetries: '2'", 7, "leave out the quotes"),
    ],
)
def test_what_cannot_be_seen_is_named(old: str, new: str, line: int, words: str) -> None:
    problem = only(refused(GROUP.replace(old, new)))
    assert (problem.line, words in problem.message) == (line, True)


def test_a_tab_on_an_empty_line_or_before_a_comment_indents_nothing() -> None:
    assert names(GROUP.replace("spec:", "\t\n\t# where\nspec:")) == ["Group/web"]


def test_specs_that_are_left_out_of_a_directory_are_named(tmp_path: Path) -> None:
    for name in ("a.yaml", "b.yalm", "c.yaml.j2", "a.yaml.bak", "README.md"):
        (tmp_path / name).write_text(GROUP)
    (tmp_path / "shared").symlink_to(tmp_path / "gone")
    warnings: list[SpecProblem] = []
    assert len(read_sources([str(tmp_path)], None, warnings)) == 1
    assert [Path(one.file).name for one in warnings] == ["b.yalm", "c.yaml.j2", "shared"]


def test_many_dangling_names_keep_their_hint_and_end() -> None:
    (item,) = load([Source("a", GROUP.encode())], Catalogue()).objects.values()
    many = SpecSet.of(replace(item, ref=ObjectRef("Group", f"web-{n}-new")) for n in range(500))
    assert many.why_missing(ObjectRef("Group", "web-377")).endswith("'web-377-new'?")
    errors = errors_of([item.problem((), "wrong", "E0201")] * 1500)
    assert (len(errors), errors[-1].message[:8]) == (1001, "500 more")
