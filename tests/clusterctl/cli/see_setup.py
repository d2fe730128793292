"""Setup that `test_see.py` shares with other tests."""

from reconciler.decide.records import EventRecord
from tests.support.cli.fixtures import WALL


def event(number: int, name: str, **fields: object) -> EventRecord:
    return EventRecord(
        id=f"{number:026d}", name=name, server="n2", at_wall=WALL - 600 + number, fields=fields
    )
