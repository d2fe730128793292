"""Reads a secret that specs only refer to, from a file or the agent's environment."""

import os
from typing import ClassVar

from specs.secret_reference import SecretReference


class SecretUnavailable(Exception):
    """The secret cannot be read here. The message names its place, never its content."""


class SecretSource(SecretReference):
    """The file or environment variable that holds a secret on every server. Set exactly one."""

    what: ClassVar[str] = "secret"
    """The word that messages use for this secret."""

    def read(self) -> str:
        """Return the secret. Raises `SecretUnavailable`."""
        if self.file is None:
            secret = os.environ.get(str(self.env), "")
            if not secret:
                text = f"environment variable {self.env} should hold the {self.what}, but is empty"
                raise SecretUnavailable(text)
            return secret
        try:
            secret = self.file.read_text(encoding="utf-8-sig").rstrip("\r\n")
        except (OSError, UnicodeDecodeError) as error:
            reason = error.strerror if isinstance(error, OSError) else "the file is not text"
            text = f"cannot read the {self.what} file {self.file}: {reason}"
            raise SecretUnavailable(text) from None
        if not secret:
            raise SecretUnavailable(f"the {self.what} file {self.file} is empty")
        return secret

    def warning(self) -> str | None:
        """Return a warning if users other than the file's owner can read the secret."""
        if self.file is None:
            return None
        try:
            mode = self.file.stat().st_mode & 0o777
        except OSError:
            return None
        if mode & 0o077 == 0:
            return None
        return f"{self.what.rpartition(' ')[2]} file {self.file} has mode {mode:04o}; make it 0600"


def read_secret(place: SecretReference) -> str:
    """Return the secret that a spec refers to. Raises `SecretUnavailable`."""
    return SecretSource(file=place.file, env=place.env).read()
