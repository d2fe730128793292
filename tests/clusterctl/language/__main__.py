"""`make translations`: gives new texts an empty entry, removes stale ones, lists what is left.

With `--check`, as in `make lint`, it changes nothing.
"""

import sys

from clusterctl.language.catalogue import path_of
from tests.clusterctl.language import catalogues
from tests.clusterctl.language.extract import ROOT, all_texts


def main(*, check: bool) -> int:
    texts = all_texts()
    left = 0
    for path in map(path_of, catalogues.TAGS):
        name, known = path.relative_to(ROOT), catalogues.read(path)
        if not check:
            for english in sorted(known.keys() - texts.keys()):
                print(f"{name}: removed: {english!r}, which was {known.pop(english)!r}")
            catalogues.write(path, texts, known)
        for problem in catalogues.problems(texts, known):
            print(f"{name}: {problem}")
            left += 1
    print(f"{len(texts)} texts, {left} translations to write or correct")
    if left:
        print(
            "next: make translations, and fill in the entries marked TRANSLATE "
            "(docs/guides/languages.md)"
        )
    return 1 if left else 0


if __name__ == "__main__":
    sys.exit(main(check="--check" in sys.argv))
