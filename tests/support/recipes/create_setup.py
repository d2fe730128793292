"""Setup that `test_create.py` shares with other tests."""

TWO = ("--server", "n1", "--server", "n2")
