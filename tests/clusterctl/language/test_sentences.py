"""Stored English sentences are recognised; names and other people's words are not touched."""

import random
import re

import jinja2
import pytest

from clusterctl.language import jinja, negotiate, sentences, translated, use_language
from clusterctl.language.catalogue import translations
from tests.clusterctl.language.catalogues import TAGS


@pytest.mark.parametrize(
    ("english", "expected"),
    [
        ("online", "オンライン"),
        ("group online is online on failed", "グループ online は failed でオンラインです"),
        ("stopped by ann: n1 was fenced", "ann が停止: n1 was fenced"),
        ("refused: n1 owns a, b", "拒否: n1 は a, b を所有しています"),
        ("first start; of tomorrow; no changes", "初回の起動; of tomorrow; 変更なし"),
        ("no answer from a, b; first start", "a, b から応答がありません; 初回の起動"),
        ("x: a, b restart on n1", "x: a, b は n1 で再起動します"),
        ("moved by ann (69 ms)", "ann が移動 (69 ms)"),
        ("there is no operation/07", "operation/07 はありません"),
        ("the next attempt is at 12:00:00 UTC", "次の試行は 12:00:00 UTC です"),
        ("x: y: faulty on n1: exit code 3", "x: y: n1 で異常: 終了コード 3"),
        ("n1 sends no heartbeats that reach n2", "n1 ハートビートが n2 に届いていません"),
        ("stopped by {0}: {1}", "{0} が停止: {1}"),
        (
            "expected a list, found 'x' [E0104]",
            "リスト が必要ですが、'x' が指定されています [E0104]",
        ),
    ],
)
def test_a_sentence_is_translated_around_its_values(english: str, expected: str) -> None:
    assert translated(english) == english
    with use_language("ja"):
        assert translated(english) == expected


@pytest.mark.parametrize(
    "text",
    [
        "No space left on device",
        "sda: Input/output error",
        "in use",
        "10.0.0.1 is used by another machine",
        "not first start",
        "database is locked",
        "x: 'a, first start, b'",
        "clusterctl fence on n1",
        "clusterctl stop group/web; clusterctl drain n1",
        "first start; " + "x" * sentences.MAX_LINE_LENGTH,
        "n1 on n2: " * 90 + "first start",
    ],
    ids=lambda text: text[:30],
)
def test_foreign_and_too_costly_lines_stay_as_they_are(text: str) -> None:
    with use_language("ja"):
        assert translated(text) == text


@pytest.mark.parametrize("tag", TAGS)
def test_no_value_is_lost_or_repeated_in_joined_sentences(tag: str) -> None:
    templates = [text for text in translations(tag) if "{0}" in text and "}{" not in text]
    chance = random.Random(1)
    for _ in range(100):
        joined = "; ".join(chance.sample(templates, 2))
        english = sentences.FIELD.sub(lambda field: f"q{field.start()}", joined)
        with use_language(tag):
            shown = translated(english)
        assert shown != english
        assert sorted(re.findall(r"q\d+", shown)) == sorted(re.findall(r"q\d+", english))


@pytest.mark.parametrize(
    ("header", "chosen", "expected"),
    [
        ("de, ja;q=0.8, en;q=0.5", None, "ja"),
        ("zh-CN,zh;q=0.9", "../x", "zh-Hans"),
        ("zh-TW, ja;q=0, zh;q=x", None, "en"),
        ("ja", "en", "en"),
    ],
)
def test_the_choice_counts_before_the_browser(header: str, chosen: str, expected: str) -> None:
    assert negotiate(header, chosen) == expected


def test_a_page_is_translated_for_each_reader_and_values_stay_text() -> None:
    environment = jinja2.Environment(autoescape=True)
    jinja.install(environment)
    page = environment.from_string('{{ "online"|translated }} {{ _("User {name}", name=n) }}')
    assert page.render(n="a") == "online User a"
    with use_language("zh"):
        assert page.render(n="<b>{name}") == "在线 用户 &lt;b&gt;{name}"
