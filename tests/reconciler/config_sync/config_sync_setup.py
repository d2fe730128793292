"""Setup that `test_config_sync.py` shares with other tests."""

import os
import random
from pathlib import Path


def scatter(folder: Path, rng: random.Random, outside: Path, depth: int = 2) -> None:
    """Make a tree in which each name may be a file, a link, a folder, or missing."""
    folder.mkdir(rng.choice((0o700, 0o755)))
    for path in (folder / name for name in ("a", "a b", "ä")):
        kind = rng.randrange(4)
        if kind == 0:
            path.symlink_to(outside)
        elif kind == 1 and depth:
            scatter(path, rng, outside, depth - 1)
        elif kind == 2:
            path.write_bytes(rng.randbytes(rng.randrange(3)))
            os.setxattr(path, rng.choice(("user.a", "user.b")), b"\0")
            if os.geteuid() == 0:
                os.chown(path, rng.choice((1, 54321)), 1)
            path.chmod(rng.choice((0o600, 0o4755)))
