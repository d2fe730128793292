"""One value changes, and every other byte stays."""

import random

import pytest

from specs.editing.assignments import Assignment
from specs.editing.text_edit import EditError, data_of, with_value

TEXT = """\
# head
metadata: {name: web}   # flow
spec:
    count:\t3   # why
    flow: [a,  'b']
    servers:   # order
    - n1  # big
    - n2  # small

    levels:
      - type: ipmi
        port: 1
    script: |
        one # text

    last: "x"
# foot
"""


def assigned(text: str, word: str) -> str:
    assignment = Assignment.parse(word)
    return with_value(text, assignment.path, assignment.value())


@pytest.mark.parametrize(
    ("word", "old", "new"),
    [
        ("count=5", "\t3", "\t5"),
        ("last=x", "", ""),
        ("last=a #b: c", '"x"', '"a #b: c"'),
        ("last='5'", '"x"', '"5"'),
        ("last=a\nkind: b", '"x"', '"a\\nkind: b"'),
        ("last-", '    last: "x"\n', ""),
        ("absent.key-", "", ""),
        ("new.deep=true", '"x"\n', '"x"\n    new:\n      deep: true\n'),
        ("labels[a.b/c]=d", "{name: web}", "{name: web, labels: {a.b/c: d}}"),
        ("flow[2]=c", "'b']", "'b', c]"),
        ("flow=[a]", ",  'b'", ""),
        (
            "servers=[n2, n3, n1]",
            "n1  # big\n    - n2  # small",
            "n2  # small\n    - n3\n    - n1  # big",
        ),
        ("servers[0]=n3", "n1", "n3"),
        ("servers[0]-", "    - n1  # big\n", ""),
        ("servers=[]", "   # order\n    - n1  # big\n    - n2  # small", " []   # order"),
        ("levels[0].user=me", "port: 1\n", "port: 1\n        user: me\n"),
        ("levels[0].type-", "type: ipmi\n        ", ""),
        ("script=two", "|\n        one # text", "two"),
    ],
)
def test_only_the_value_changes(word: str, old: str, new: str) -> None:
    for end in ("\n", "\r\n"):
        assert assigned(TEXT.replace("\n", end), word) == TEXT.replace(old, new).replace("\n", end)


def test_json_stays_json() -> None:
    assert assigned('{"spec": {"a": 1}}', "b=c") == '{"spec": {"a": 1, "b": "c"}}'


def test_a_value_that_an_alias_shares_is_not_changed_for_both() -> None:
    text = "spec:\n  a: &x [1]\n  b: *x\n"
    assert assigned(text, "b[0]=2") == text.replace("*x", "[2]")
    with pytest.raises(EditError, match="alias"):
        assigned(text, "a[0]=2")


@pytest.mark.parametrize("word", ["count", "=1", "a..b=1", "flow[5]=1", "flow.a=1", "last=[1"])
def test_what_names_no_place_or_value_is_refused(word: str) -> None:
    with pytest.raises(EditError):
        assigned(TEXT, word)


def test_any_series_of_edits_works_and_keeps_the_other_lines() -> None:
    chance, text = random.Random(1), TEXT
    values = [
        None,
        1,
        "-",
        "",
        "é ",
        [],
        ["n2"],
        [{"a": 1}, 2],
        {},
        {"a": {"b": 1}, "c": 2},
        {"c": 1},
    ]
    for _ in range(30):
        key, value = (
            chance.choice(["flow", "servers", "levels", "script", "new"]),
            chance.choice(values),
        )
        text = with_value(text, ("spec", key), value)
        assert data_of(text)["spec"].get(key) == value
        assert text.startswith(TEXT.partition("    flow:")[0])
        assert text.endswith("# foot\n")
