"""Builds the validators of models ahead of their first use.

Specs and records are declared with `defer_build`, because a command uses few of them. A process
that must answer quickly, or validates in several threads, calls `build_models` once at its start.
"""

from pydantic import BaseModel


def build_models(*bases: type[BaseModel]) -> None:
    """Build the validators of all imported models that derive from the given base classes."""
    for base in bases:
        for model in base.__subclasses__():
            model.model_rebuild()
            build_models(model)
