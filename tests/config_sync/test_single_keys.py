"""A key goes from one server's file into another's, and the rest of that file stays."""

import pytest

from reconciler.config_sync.single_keys import read_keys, write_keys


@pytest.mark.parametrize(
    ("form", "key", "source", "target", "result"),
    [
        (
            "ini",
            "s/a",
            "[s]\na=1\na=2",
            "# c\n[S]\nA=0\n[t]\na=0",
            "# c\n[S]\na=1\na=2\n[t]\na=0\n",
        ),
        ("ini", "s/a", "[s]\na=1\n  more\nb=2\n", "x=1\n", "x=1\n[s]\na=1\n  more\n"),
        ("ini", "a.b", "a.b=%\\\nc=d\n", "\ufeff[s]\r\n", "\ufeffa.b=%\\\r\nc=d\r\n[s]\r\n"),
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
        ("json", "a~1b", '{"a/b": null}', '{\n\t"ä": 1\n}', '{\n\t"ä": 1,\n\t"a/b": null\n}\n'),
        ("json", "a/b", "{}", '{"a": {"b": 1}}', '{\n  "a": {}\n}\n'),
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
    with pytest.raises(ValueError, match=r"not valid|no mapping|empty") as raised:
        read_keys(text.encode(), form, ["a/b"])
    assert "secret" not in str(raised.value)
