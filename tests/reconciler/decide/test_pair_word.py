"""The text that the servers of a pair exchange in their heartbeats."""

from dataclasses import fields

import pytest

from reconciler.decide.pair.word import Word, decode

FLAGS = [field.name for field in fields(Word) if field.default is False]


def test_the_format_is_fixed_because_releases_run_side_by_side() -> None:
    word = Word("m", "t", "y", "v", "h", "e", 3, able=True, cut_off=True)
    assert word.encode() == "m,t,y,v,h,e,3,ac"
    assert decode("m,t,y,v,h,e,3,ac") == word


@pytest.mark.parametrize("flag", FLAGS)
def test_each_flag_arrives_alone(flag: str) -> None:
    word = Word(**{flag: True})  # type: ignore[arg-type]
    assert decode(word.encode()) == word


def test_fields_and_flags_of_a_newer_agent_are_ignored() -> None:
    assert decode("m,t,,,,,0,aZ,more") == Word("m", "t", able=True)


@pytest.mark.parametrize(
    "text", ["", "m,t", "m,t,,,,,0", "m,t,,,,,,a", "m,t,,,,,-1,a", "m,,,,,,x,"]
)
def test_anything_else_is_no_word(text: str) -> None:
    assert decode(text) is None
