"""Gives the console's templates `_`, `|translated`, `current_language()` and `LANGUAGES`."""

from typing import TYPE_CHECKING

from clusterctl.language import LANGUAGES, _, current_language, translated

if TYPE_CHECKING:
    from jinja2 import Environment


def install(environment: "Environment") -> None:
    """Add the translation helpers to a Jinja environment.

    They return plain text, which templates escape like any other value.
    """
    from jinja2 import pass_context

    environment.globals.update(_=_, current_language=current_language, LANGUAGES=LANGUAGES)
    # Jinja2 would otherwise translate a constant once, in the language of the first request.
    environment.filters["translated"] = pass_context(lambda _context, text: translated(text))
