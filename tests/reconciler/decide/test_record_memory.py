"""Reading records leaves nothing behind."""

import json
import uuid

from reconciler.decide.records import Record


def test_values_are_not_kept_in_pydantics_string_cache() -> None:
    data = json.dumps({"nonce": uuid.uuid4().hex}).encode()
    assert Record.from_bytes(data).nonce is not Record.from_bytes(data).nonce
