"""Stories of a pair, the guards that they need, and their tests."""
