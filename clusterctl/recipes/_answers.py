"""Runs a recipe with the values of a console form, parsing them like command-line options."""

import importlib
import pkgutil
from collections.abc import Mapping
from functools import cache

import click

from clusterctl import recipes
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.recipes._checked import check_recipe
from clusterctl.recipes._facts import Facts
from clusterctl.recipes._recipe import Basics, RecipeCommand
from clusterctl.recipes._written import as_yaml

MAX_ANSWER_LENGTH = 4096


@cache
def all_recipes() -> Mapping[str, RecipeCommand]:
    names = sorted(one.name for one in pkgutil.iter_modules(recipes.__path__) if one.name[0] != "_")
    return {name: importlib.import_module(f"{recipes.__name__}.{name}").command for name in names}


def answered(recipe: RecipeCommand, answers: Mapping[str, str], facts: Facts) -> str:
    """Return the YAML that the recipe generates from the form's answers.

    For a repeatable option, an answer may contain several values, separated by spaces or commas.

    Raises `Failure` (2).
    """
    if any(len(text) > MAX_ANSWER_LENGTH for text in answers.values()):
        raise Failure(f"a form field holds at most {MAX_ANSWER_LENGTH} characters", ExitCode.USAGE)
    words = []
    for option in (one for one in recipe.questions if isinstance(one, click.Option)):
        text = answers.get(option.name or "", "").strip()
        values = text.replace(",", " ").split() if option.multiple else [text]
        words += [f"{option.opts[0]}={value}" for value in values if value]
    parser = click.Command(recipe.name, params=recipe.questions)
    try:
        own = parser.make_context(
            recipe.name, [*words, "--", answers.get("name", "").strip()]
        ).params
        basics = Basics(
            own.pop("name"), own.pop("servers"), own.pop("address") or "", lambda: facts
        )
        text = as_yaml(recipe.cook(basics, **own), basics, as_file=False)
    except click.UsageError as error:
        raise Failure(error.format_message(), ExitCode.USAGE) from None
    check_recipe(text, basics, facts.types)
    return text
