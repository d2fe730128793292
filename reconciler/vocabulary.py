"""Lists the spec kinds, types and fields that this installation supports.

The agent runs this as a program, so that it does not have to import the types that it never uses.
"""

import hashlib
import importlib.util
import os
import sys
from functools import cache
from pathlib import Path

from reconciler.decide.records.vocabulary import PublishedVocabulary
from reconciler.plugin import PACKAGES, installed
from specs.vocabulary import terms_of_type, vocabulary_of


@cache
def vocabulary_id() -> str:
    """Return a digest of the installed spec models.

    Installations with the same digest accept the same specs.
    """
    files = [Path(__file__).with_name(name) for name in ("__init__.py", "plugin.py")]
    for package in ("specs", *PACKAGES.values()):
        found = importlib.util.find_spec(package)
        for folder in (found and found.submodule_search_locations) or ():
            files += sorted(Path(folder).rglob("*.py"))
    parts = [path.read_bytes() for path in files]
    # An extension counts only where it can be imported.
    usable = (one for one in installed().extensions() if one.model is not None)
    parts += (repr((one.kind, sorted(terms_of_type(one.model)))).encode() for one in usable)
    return hashlib.sha256(b"\0".join(parts)).hexdigest()[:16]


if __name__ == "__main__":
    os.nice(19)
    record = PublishedVocabulary.of(vocabulary_id(), vocabulary_of(installed()))
    sys.stdout.buffer.write(b"\n" + record.to_bytes())
