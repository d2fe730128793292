"""Seeded random files. The generator knows which bytes belong to the key, and parsers other than
the product's judge what the result means."""

import json
import random
from typing import Any

import pytest
from ruamel.yaml import YAML

from reconciler.config_sync.single_keys import read_keys, write_keys

SEEDS = range(60)
VALUES = {
    "ini": ("1", "", "a b", "D:\\data\\", '"x;y"', "ä=ö", "a \\\n  b", "\n  one\n  two", "5 # c"),
    "json": ("1e3", "null", '"a\\"}"', '"\\u00e4😀"', "[1,\n 2.50]", '{"key": {}}', "[]"),
    "yaml": (
        *("", " +4930123", " 0644 # c", " 'a # b'", ' "ä😀"', " [1,  2]", " {key: 1}", " !!str 5"),
        *(
            " a\n  b",
            " |\n  a\n\n  # b",
            " >- # c\n  a\n  b",
            "\n- a\n- b: 1",
            " # c\n  key: 1\n  e:",
        ),
    ),
}


def generate(rng: random.Random, form: str) -> tuple[str, str, str]:
    """Return the text before the key `s/key`, its own text (if any), and the text after it."""
    indent = " " * rng.choice((1, 2, 4))

    def option(name: str) -> str:
        label = {"ini": f"{name}=", "yaml": f"{name}:", "json": f'"{name}" :'}[form]
        value = rng.choice(VALUES[form]).replace("\n", f"\n{indent}")
        return indent + label + value + (",\n" if form == "json" else "\n")

    def others(prefix: str) -> str:
        fillers = ("", "\n") if form == "json" else ("", "\n", "# key: 0\n")
        return "".join(
            rng.choice(fillers) + option(f"{prefix}{n}") for n in range(rng.randrange(3))
        )

    head, tail = {
        "ini": ("; top\n[s]\n", "[t]\nkey=9"),
        "yaml": ("#cloud-config\n---\ns:\n", "\n# end\nkey:   9"),
        "json": ('{"s": {\n', '"z": 0}, "key": 9}'),
    }[form]
    own = option("key") if rng.random() < 0.8 else ""
    parts = (
        rng.choice(("", "\ufeff")) + head + option("a") + others("b"),
        own,
        others("key") + tail,
    )
    before, own, after = (part.replace("\n", rng.choice(("\n", "\r\n"))) for part in parts)
    return before, own, after


def load(text: str, form: str) -> Any:
    text = text.removeprefix("\ufeff")
    return json.loads(text) if form == "json" else YAML(typ="safe").load(text)


@pytest.mark.parametrize("form", list(VALUES))
def test_only_the_bytes_of_the_key_change(form: str) -> None:
    for seed in SEEDS:
        rng = random.Random(seed)
        owner, (before, own, after) = "".join(generate(rng, form)), generate(rng, form)
        standby = before + own + after
        value = read_keys(owner.encode(), form, ["s/key"]).get("s/key")
        written = write_keys(standby.encode(), form, {"s/key": value})
        result = written.decode()
        if own:
            assert (result[: len(before)], result[-len(after) :]) == (before, after), seed
        else:
            added = len(result) - len(standby)
            assert any(
                result[:at] + result[at + added :] == standby for at in range(len(result))
            ), seed
        if form == "ini":
            assert read_keys(written, form, ["s/key"]).get("s/key") == value, seed
        else:
            wanted = load(standby, form)
            carried = {name: one for name, one in load(owner, form)["s"].items() if name == "key"}
            wanted["s"].pop("key", None)
            wanted["s"] |= carried
            assert load(result, form) == wanted, seed
            assert load((value or b"{}").decode(), form) == carried, "older agents read it so"
