"""Defines the record of the kinds, types and fields that an agent understands.

It is read only to check that all agents understand new specs before they are applied.
"""

import base64
import zlib
from typing import Self

from pydantic import TypeAdapter

from reconciler.decide.records.base import Record

_MAX_BYTES = 8 << 20


class PublishedVocabulary(Record):
    """The spec kinds, types and fields that an agent understands (status/<server>/vocabulary).

    The record is valid only while the agent's session has the same `id`, so an upgrade or a
    downgrade invalidates it. The terms of `specs.vocabulary` are stored as compressed JSON, because
    every reader of the status receives them.
    """

    id: str
    packed: str

    @classmethod
    def of(cls, vocabulary_id: str, terms: dict[str, list[str]]) -> Self:
        text = TypeAdapter(dict[str, list[str]]).dump_json(terms)
        return cls(id=vocabulary_id, packed=base64.b64encode(zlib.compress(text, 9)).decode())

    def terms(self) -> dict[str, set[str]]:
        """Return the terms by topic. Raises `ValueError` if the record is damaged."""
        try:
            text = zlib.decompressobj().decompress(base64.b64decode(self.packed), _MAX_BYTES)
        except zlib.error as error:
            raise ValueError(str(error)) from None
        return TypeAdapter(dict[str, set[str]]).validate_json(text)
