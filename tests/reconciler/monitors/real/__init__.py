"""Each monitor against the real server of Debian. `box.py` says how these are kept apart."""
