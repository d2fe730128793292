"""The command line in another language: what changes, and what never does."""

import io
import os
import subprocess
import sys
from collections.abc import Iterator

import click
import pytest

from clusterctl.app import cli
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.terminal import VARIABLE, chosen_language, in_chosen_language
from clusterctl.language import catalogue, translated, use_language
from clusterctl.language.sentences import FIELD, Translator
from clusterctl.quick_status import service
from clusterctl.quick_status.client import TERMINAL_VARIABLES
from clusterctl.text.columns import width
from clusterctl.text.table import table
from reconciler.plugin import Registry
from specs.schema import json_schema, topics
from tests.clusterctl.language import catalogues
from tests.clusterctl.language.extract import all_texts
from tests.support.cli.fixtures import SPECS, FakeCluster


def test_status_is_translated_and_its_columns_stay_aligned(cluster: FakeCluster) -> None:
    cluster.online().monkeypatch.setenv(VARIABLE, "ja")
    first, *_, header, row = cluster.run("status").out.splitlines()
    assert first.startswith("クラスタ demo  ● 正常  サーバ 3/3")
    assert row.split()[:4] == ["web", "●", "オンライン", "n1"]
    assert width(header.removesuffix("原因")) == width(
        row.removesuffix("n2 がフェンシングされました")
    )


def test_what_programs_read_stays_english(cluster: FakeCluster) -> None:
    cluster.online()
    lines = (
        "status -o json",
        "status --check",
        "status --ascii",
        "get all -o yaml",
        "schema group",
    )
    english = [cluster.run(*line.split()) for line in lines]
    cluster.monkeypatch.setenv(VARIABLE, "zh")
    assert [cluster.run(*line.split()) for line in lines] == english


def test_the_users_own_text_stays_even_if_it_is_one_of_ours(cluster: FakeCluster) -> None:
    cluster.online().monkeypatch.setenv(VARIABLE, "ja")
    ours = "a, first start, b"
    noted = SPECS.replace("{name: web}", f"{{name: web, labels: {{x: first start}}}} # {ours}")
    path = cluster.file("noted.yaml", noted)
    assert "first start" in cluster.run("diff", "-f", path).out
    assert "group/web 変更" in cluster.run("apply", "-f", path, "--message", ours).out
    assert ours in cluster.run("history").out
    assert ours in cluster.run("describe", "group/web").out


def test_an_error_keeps_its_exit_code_place_and_code(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setenv(VARIABLE, "zh")
    result = cluster.run(
        "check", "-f", cluster.file("a.yaml", SPECS.replace("address:", "adress:"))
    )
    assert result.code == 2
    assert "a.yaml:40:39  spec.adress: 未知的键, 您是指 'address' 吗" in result.err
    assert "[E0102]" in result.err


def test_help_and_descriptions_are_wrapped_by_columns(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setenv(VARIABLE, "ja")
    cluster.monkeypatch.setenv("COLUMNS", "70")
    shown = cluster.run("fence", "-h").out + cluster.run("explain", "group.failover").out
    assert "confirm  フェンスデバイスで証明できない場合に" in shown
    assert "maxFailures <整数, 既定 3>" in shown
    assert max(map(width, shown.splitlines())) <= 70
    cluster.monkeypatch.delenv(VARIABLE)
    assert cluster.run("fence", "-h").out.isascii()


def test_a_question_is_translated_but_not_its_answer(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setenv(VARIABLE, "ja")
    cluster.monkeypatch.setattr("sys.stdin", io.StringIO("y\n"))
    with in_chosen_language():
        assert click.confirm("This change stops running resources. Apply it?", err=True)
    assert "適用しますか? [y/N]" in cluster.capsys.readouterr().err


@pytest.mark.parametrize(
    ("value", "terminal", "encoding", "expected"),
    [
        ("", True, "utf-8", "en"),
        ("auto", True, "utf-8", "ja"),
        ("auto", False, "utf-8", "en"),
        ("zh_CN.UTF-8", False, "utf-8", "zh-Hans"),
        ("ja", True, "ascii", "en"),
        ("jp", True, "utf-8", "en"),
    ],
)
def test_a_japanese_locale_counts_only_on_request(
    monkeypatch: pytest.MonkeyPatch, value: str, terminal: bool, encoding: str, expected: str
) -> None:
    screen = io.TextIOWrapper(io.BytesIO(), encoding)
    monkeypatch.setattr(screen, "isatty", lambda: terminal)
    monkeypatch.setattr("sys.stdout", screen)
    monkeypatch.setenv("LC_ALL", "ja_JP.UTF-8")
    monkeypatch.setenv(VARIABLE, value)
    assert chosen_language() == expected


def test_a_closed_standard_error_keeps_the_exit_code(cluster: FakeCluster) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(VARIABLE, "ja")
        patch.setattr("sys.stderr", None)
        assert cluster.run("nothing").code == 2


def test_the_status_service_speaks_the_language_of_its_client(cluster: FakeCluster) -> None:
    asked = {name: "ja" if name == VARIABLE else os.getenv(name) for name in TERMINAL_VARIABLES}
    cluster.monkeypatch.setenv(VARIABLE, "en")
    request = {"argv": ["status", "-o"], "terminal": False, "encoding": "utf-8"}
    assert "引数が必要です" in service._answer({**request, "variables": asked})["errors"]


def test_names_and_quoted_lines_are_printed_as_they_are(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setenv(VARIABLE, "ja")
    lines = ["online", "    + metadata.labels.x: first start", "        + a; first start"]
    with in_chosen_language():
        click.echo("\n".join(lines), err=True)
        assert table(("NAME", "STATE"), [("online", "online")])[1] == "online  オンライン"
    assert cluster.capsys.readouterr().err.splitlines() == lines


@pytest.mark.parametrize(("name", "expected"), [("logs", "first start"), ("why", "初回の起動")])
def test_the_output_of_programs_stays(cluster: FakeCluster, name: str, expected: str) -> None:
    cluster.monkeypatch.setenv(VARIABLE, "ja")
    command = ClusterCommand(name, callback=lambda: click.echo("first start"))
    with in_chosen_language():
        command.main([], f"clusterctl {name}", standalone_mode=False)
    assert cluster.capsys.readouterr().out == expected + "\n"


def help_texts(command: click.Command) -> Iterator[str]:
    yield from (" ".join(one.split()) for one in (command.help or "").split("\n\n"))
    yield from (getattr(parameter, "help", None) or "" for parameter in command.params)
    if isinstance(command, click.Group):
        ctx = click.Context(command)
        for name in command.list_commands(ctx):
            yield from help_texts(command.get_command(ctx, name))


@pytest.mark.long
def test_extraction_misses_no_help_and_no_description_of_the_running_program(monkeypatch) -> None:
    # Between releases, a text that was extracted need not be translated yet.
    translator = Translator(
        {text: "译" + FIELD.sub(r"{\1:raw}", text) for text in all_texts()}
        | catalogues.read(catalogue.path_of("zh-Hans"))
    )
    monkeypatch.setattr(catalogue, "translator", lambda _: translator)
    types, texts = Registry.discover(), set(help_texts(cli))
    for schema in (json_schema(topic, types) for topic in topics(types)):
        for model in (schema, *schema.get("$defs", {}).values()):
            texts |= {one.get("description", "") for one in model.get("properties", {}).values()}
    prose = [text for text in texts if " " in text and "\b" not in text]
    assert len(prose) > 900
    with use_language("zh"):
        assert [text for text in prose if translated(text) == text] == []


def test_english_loads_no_catalogue() -> None:
    code = "import sys; from clusterctl.app import run; run(['version']); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True, env={}).split()
    assert "clusterctl.language" in loaded
    assert "clusterctl.language.catalogue" not in loaded
