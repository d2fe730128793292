"""`convert`: rewrites spec files in the form that the manual uses."""

import json
import os
import stat
import sys
from dataclasses import replace
from pathlib import Path

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.spec_files import joined, path_options, require_paths
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.files import replace_file
from specs.document import API_VERSION
from specs.editing.convert import converted
from specs.editing.text_edit import data_of
from specs.errors import SpecErrors, SpecProblem
from specs.loading.encoding import is_unicode
from specs.loading.load import Source, load, read_sources
from specs.loading.yaml_text import split


@click.command(cls=ClusterCommand)
@path_options
@click.option("--in-place", is_flag=True, help="Rewrite the files instead of printing them.")
@click.option(
    "--encoding", metavar="NAME", help="Encoding of files that are not Unicode, such as cp932."
)
@click.option("--to", type=click.Choice([API_VERSION]), expose_value=False, help="API version.")
@output_option("yaml", "json")
@click.pass_obj
def command(
    cli: CliContext, paths: tuple[str, ...], in_place: bool, encoding: str | None, output: str
) -> ExitCode:
    """Rewrite spec files as UTF-8 YAML, with full type names and camelCase keys.

    Comments, order and meaning are preserved. No cluster is needed.
    """
    require_paths(paths, "convert")
    if in_place and (output == "json" or "-" in paths):
        raise click.UsageError("--in-place cannot be combined with -o json or standard input")
    types, warnings = cli.types(), list[SpecProblem]()
    originals = read_sources(paths, sys.stdin.buffer, warnings)
    sources = [_recoded(source, encoding) if encoding else source for source in originals]
    load(sources, types, warnings)  # all mistakes of all files at once
    texts = [converted(source, types) for source in sources]
    for warning in warnings:
        click.echo(str(warning), err=True)
    if not in_place:
        click.echo((_as_json(texts) if output == "json" else joined(texts)).encode(), nl=False)
        return ExitCode.DONE
    if any(warning.code == "W0003" for warning in warnings):
        message = (
            "nothing was rewritten: the encoding is unknown, and a wrong guess would corrupt the "
            "text"
        )
        raise Failure(
            message, ExitCode.USAGE, "add --encoding cp1252, or the files' actual encoding"
        )
    for source, text in zip(originals, texts, strict=True):
        _rewrite(source, _as_json([text]) if source.name.lower().endswith(".json") else text)
    return ExitCode.DONE


def _recoded(source: Source, encoding: str) -> Source:
    if is_unicode(source.text):
        return source
    try:
        return replace(source, text=source.text.decode(encoding).encode())
    except LookupError:
        raise click.UsageError(f"no such encoding: {encoding} (try cp1252, cp932, gbk)") from None
    except UnicodeError:
        raise SpecErrors(
            SpecProblem(source.name, 0, 0, "", f"is not {encoding}", "E0003")
        ) from None


def _as_json(texts: list[str]) -> str:
    objects = [data_of(document.text) for text in texts for document in split(text)]
    return json.dumps(objects, indent=2, ensure_ascii=False) + "\n"


def _rewrite(source: Source, text: str) -> None:
    path = Path(source.name).resolve()
    if text.encode() == source.text or not path.is_file():
        click.echo(f"{source.name} unchanged")
        return
    before = path.stat()
    try:
        replace_file(path, text, mode=stat.S_IMODE(before.st_mode), durable=True)
    except OSError as error:
        raise OSError(error.errno, error.strerror, source.name) from None
    if os.geteuid() == 0:
        os.chown(path, before.st_uid, before.st_gid)
    click.echo(f"{source.name} converted")
