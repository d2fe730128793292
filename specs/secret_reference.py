"""Defines how a spec refers to a secret. `reconciler.secret_source` reads it."""

from pathlib import Path
from typing import Self

from pydantic import model_validator

from specs.declaration import live_field
from specs.document import Model


class SecretReference(Model):
    """The source of a secret, the same on every server. Set exactly one of `file` and `env`."""

    file: Path | None = live_field(
        "File that holds the secret and nothing else; mode 0600.",
        default=None,
        example="/etc/clusterctl/secrets/database",
    )
    env: str | None = live_field(
        "Environment variable of the agent that holds the secret.",
        default=None,
        example="DATABASE_PASSWORD",
    )

    @model_validator(mode="after")
    def _exactly_one(self) -> Self:
        if (self.file is None) == (self.env is None):
            raise ValueError("give exactly one of 'file' and 'env'")
        if self.file is not None and not self.file.is_absolute():
            raise ValueError(f"'{self.file}' is not an absolute path")
        return self
