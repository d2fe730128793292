"""Shows texts in English, Japanese or Chinese. The English text is the key of its translation.

New code translates a text by calling `_`. Other code, including the agents, produces English
sentences, which `translated` recognises when they are displayed (see `sentences`). The translations
are in `catalogues/`. `jinja` serves the console, and `terminal` the command line. Every command
imports this file, so it loads nothing else for English.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

ENGLISH = "en"
LANGUAGES = {ENGLISH: "English", "ja": "日本語", "zh-Hans": "简体中文"}
"""The tag of each language, as HTML's `lang` takes it, and its own name."""

_TRADITIONAL_CHINESE = {"hant", "tw", "hk", "mo"}
_current: ContextVar[str] = ContextVar("language", default=ENGLISH)


def current_language() -> str:
    return _current.get()


@contextmanager
def use_language(tag: str) -> Iterator[None]:
    """Set the language for this asyncio task and its children. An unknown tag means English."""
    token = _current.set(language_of(tag) or ENGLISH)
    try:
        yield
    finally:
        _current.reset(token)


def language_of(name: str) -> str | None:
    """Return the supported language tag for a tag or a locale such as `ja_JP.UTF-8`, or None."""
    first, *rest = name.strip().lower().partition(".")[0].replace("_", "-").split("-")
    if first == "zh":
        return "zh-Hans" if "hans" in rest or _TRADITIONAL_CHINESE.isdisjoint(rest) else None
    return first if first in LANGUAGES else None


def negotiate(accept_language: str, chosen: str | None = None) -> str:
    """Return the language that the user chose, or else the best one of the browser's header."""
    if chosen and (tag := language_of(chosen)):
        return tag
    best, best_weight = ENGLISH, 0.0
    for offer in accept_language.split(","):
        name, _semicolon, quality = offer.partition(";")
        try:
            weight = float(quality.strip().removeprefix("q=") or 1)
        except ValueError:
            continue
        if weight > best_weight and (tag := language_of(name)):
            best, best_weight = tag, weight
    return best


def _(text: str, /, **fields: object) -> str:
    """Translate a text, and fill in its named fields. The field values are not translated."""
    if (tag := _current.get()) != ENGLISH:
        from clusterctl.language.catalogue import translations

        text = translations(tag).get(text, text)
    return text.format_map(fields) if fields else text


def N_(text: str) -> str:  # noqa: N802 - gettext's usual name
    """Mark a constant string as translatable. `_` translates it later, where it is shown."""
    return text


def translated(text: object) -> str:
    """Translate a complete English sentence, or the name of a state. Unknown parts stay in English.

    Never pass an object's name or a user's text alone: a group called `online` would be translated.
    """
    if (tag := _current.get()) == ENGLISH:
        return str(text)
    from clusterctl.language.catalogue import translator

    return translator(tag).translate(str(text))
