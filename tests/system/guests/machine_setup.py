"""Setup that `test_machine.py` shares with other tests."""

from tests.support.guests.guest import TREE, Guest


def python(guest: Guest, program: str, *words: str) -> str:
    code = ["env", f"PYTHONPATH={TREE}", str(TREE / ".venv/bin/python"), "-c", program]
    return guest.run(*code, *words)
