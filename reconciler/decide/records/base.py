"""Defines the base class of all records in the store, and their schema versions."""

from typing import Self

from pydantic import BaseModel, ConfigDict, Field

SCHEMA = 1
OLDEST_SCHEMA = max(1, SCHEMA - 1)
"""The oldest record schema that this agent can read.

Agents never write a schema that the oldest running agent cannot read.
"""


class Record(BaseModel):
    """The base of all records.

    A record with a newer schema is refused, as its meaning is unknown.
    """

    # By default pydantic also keeps thousands of values, which here are nonces and ids.
    model_config = ConfigDict(frozen=True, extra="ignore", defer_build=True, cache_strings="keys")

    schema_number: int = Field(default=SCHEMA, alias="schema", le=SCHEMA)
    nonce: str = ""

    def to_bytes(self) -> bytes:
        return self.model_dump_json(by_alias=True, exclude_none=True).encode()

    @classmethod
    def from_bytes(cls, data: bytes) -> Self:
        return cls.model_validate_json(data)
