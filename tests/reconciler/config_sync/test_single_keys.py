"""A key goes from one server's file into another's, and the rest of that file stays."""

import pytest

from reconciler.config_sync import ini_keys, tree_keys
from reconciler.config_sync.key_syntax import UnsupportedContent
from reconciler.config_sync.single_keys import read_keys, write_keys


@pytest.mark.parametrize(
    ("form", "key", "source", "target", "result"),
    [
        (
            "ini",
            "s/a",
            "[s]\na=1\na=2",
            "# c\n[S]\nA=0\n[t]\na=0",
            "# c\n[S]\na=1\na=2\n[t]\na=0",
        ),
        ("ini", "s/a", "[s]\na=1,\n  more\nb=2\n", "x=1\n", "x=1\n[s]\na=1,\n  more\n"),
        ("ini", "a.b", "a.b=%\\\n-c=d\n", "\ufeff[s]\r\n", "\ufeffa.b=%\\\r\n-c=d\r\n[s]\r\n"),
        ("ini", "s/a", "[s]\n", "[s]\n\ta = 1\n\tb = 2\n", "[s]\n\tb = 2\n"),
        (
            "yaml",
            "s/a",
            "s: {a: 'no'}",
            "# c\nl:\n  - on\ns:\n",
            "# c\nl:\n  - on\ns:\n  a: 'no'\n",
        ),
        ("yaml", "80", "80: 0644", "---\n80: 1\nb: 2 # c\n", "---\n80: 0644\nb: 2 # c\n"),
        ("yaml", "a", "a: [1]", "# only\n", "# only\na: [1]\n"),
        ("json", "a~1b", '{"a/b": null}', '{\n\t"ä": 1\n}', '{\n\t"ä": 1,\n\t"a/b": null\n}'),
        ("json", "a", "{}", '{\n "a": 1,\n\n "b": 2}', '{\n\n "b": 2}'),
        ("json", "a/b", "{}", '{"a": {"b": 1}}', '{"a": {}}'),
        (
            "ini",
            "mysqld/a_b",
            "[mysqld]\na-b=5 # n1",
            "[mysqld]\na_b=1 # n2\n  x",
            "[mysqld]\na-b=5 # n2\n  x",
        ),
        ("ini", "d", "d=D:\\a\\\nn=1\n", "d=E:\\\nn=2\n", "d=D:\\a\\\nn=2\n"),
        ("ini", "a", "a=x \\\n  b=1\n", "a=y\nb=2\n", "a=x \\\n  b=1\nb=2\n"),
        ("ini", "a", "a=1\na=2\n", "a=0\nb=0\na=0\n", "a=1\nb=0\na=2\n"),
        ("ini", "a", "a=new #1\n", "a=old #2\n", "a=new #1\n"),
        (
            "yaml",
            "d",
            "d: &x\n  p: 5\n",
            "d: &d\n  p: 1\ne:\n  <<: *d\n",
            "d: &d\n  p: 5\ne:\n  <<: *d\n",
        ),
        (
            "yaml",
            "e/p",
            "d: &d {p: 5}\ne: *d",
            "d: &d {p: 1}\ne:\n  <<: *d",
            "d: &d {p: 1}\ne:\n  <<: *d\n  p: 5",
        ),
        ("yaml", "a", "b: &b 5\na: *b", "b: &b 1\na: *b", "b: &b 1\na: 5"),
        (
            "yaml",
            "a",
            "a: 12:30",
            "%YAML 1.1\n---\na: 1\nb: 1:30",
            "%YAML 1.1\n---\na: 12:30\nb: 1:30",
        ),
        ("yaml", "s/a", "s: {a: 5}", "s: {a: 1,  b: 2}", "s: {a: 5,  b: 2}"),
        ("yaml", "s/a", "s:", "s:\n  a: 1\n", "s:\n  {}\n"),
        ("json", "a", '{"a":1e3}', '{"//":1,"a":2,"//":1.0}', '{"//":1,"a":1e3,"//":1.0}'),
    ],
)
def test_it_is_carried_over(form: str, key: str, source: str, target: str, result: str) -> None:
    values = read_keys(source.encode(), form, [key])
    written = write_keys(target.encode(), form, {key: values.get(key)})
    assert written.decode() == result
    assert read_keys(written, form, [key]) == values


@pytest.mark.parametrize(
    ("form", "text"),
    [
        ("ini", "[secret"),
        ("yaml", "a: [secret"),
        ("yaml", "a: secret"),
        ("json", '{"secret'),
        ("ini", ""),
    ],
)
def test_a_broken_file_is_refused_without_quoting_it(form: str, text: str) -> None:
    with pytest.raises(ValueError, match=r"not valid|not a mapping|empty") as raised:
        read_keys(text.encode(), form, ["a/b"])
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("form", "key", "target", "value"),
    [
        ("ini", "a", "a=1\n".encode("utf-16"), b"a=2\n"),
        ("ini", "a", b"a=1\n  flag\n", b"a=2\n"),
        ("ini", "a", b"a=secret\\\nnode=n2\n", b"a=2\n"),
        ("ini", "a", b'b="x\na=1\ny"\n', b"a=2\n"),
        ("ini", "a", b"a=1\nA=3\n", b"a=2\n"),
        ("ini", "a", b"a=1\nflag\n", b"a=x \\\n"),
        ("yaml", "e/p", b"d: &d {p: 1}\ne: *d\n", b"p: 2\n"),
        ("yaml", "e/p/q", b"d: &d {p: {r: 1}}\ne: {<<: *d}\n", b"q: 2\n"),
        ("yaml", "a", b"a: [&x 1]\nb: *x\n", b"a: 2\n"),
        ("yaml", "a", b"c: &x 0\na: 1\nb: *x\n", b"a: [&x 2]\n"),
        ("yaml", "a", b"{a: 1}\n", b"a: x, y\n"),
        ("yaml", "a", b"a: 1\n---\na: 1\n", b"a: 2\n"),
        ("json", "a", b'{"a": 1, "a": 3}', b'{"a": 2}'),
    ],
)
def test_an_edit_that_could_change_something_else_is_refused(
    form: str, key: str, target: bytes, value: bytes
) -> None:
    with pytest.raises(UnsupportedContent):
        write_keys(target, form, {key: value})


@pytest.mark.parametrize("form", ["ini", "yaml"])
def test_a_faulty_edit_is_noticed(form: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (ini_keys, tree_keys):
        monkeypatch.setattr(module, "_edited", lambda *_, **__: "a: 2\nb: 2\n")
    assert write_keys(b"a: 1\nb: 2\n", form, {"a": b"a: 2\n"}) == b"a: 2\nb: 2\n"
    with pytest.raises(UnsupportedContent):
        write_keys(b"a: 1\nb: 1\n", form, {"a": b"a: 2\n"})


def test_values_stored_by_the_previous_release_bring_no_neighbours() -> None:
    assert write_keys(b"d=1\nn=2\n", "ini", {"d": b"d=D:\\\nn=1\n"}) == b"d=D:\\\nn=2\n"
    assert write_keys(b"80: 1\n", "yaml", {"80": b"'80':\n- a\n# n1\n"}) == b"80:\n- a\n"


def test_a_shift_jis_character_is_no_continuation() -> None:
    assert read_keys("a=表\nb=1\n".encode("shift_jis"), "ini", ["b"]) == {"b": b"b=1\n"}


@pytest.mark.parametrize("item", [b"[::1]:80", b"!negated"])
def test_an_ini_list_keeps_items_that_resemble_syntax(item: bytes) -> None:
    source = b"[s]\nlist =\n  first\n  " + item + b"\nown = 1\n"
    values = read_keys(source, "ini", ["s/list"])
    assert write_keys(b"[s]\nlist = old\nown = 1\n", "ini", values) == source


@pytest.mark.parametrize("text", [b"[s]\na = 1\n[S]\na = 2\n", b"[s]\na =\n  [1, 2]\n"])
def test_an_ambiguous_ini_section_is_refused(text: bytes) -> None:
    with pytest.raises(UnsupportedContent):
        write_keys(text, "ini", {"s/a": b"a = 3\n"})
