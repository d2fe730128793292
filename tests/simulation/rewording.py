"""`python -m tests.simulation.rewording 0:30 [--reworded]` prints what happened in each seed.

Texts are left out. With `--reworded` every sentence of the decisions is another one, and nothing
else may change. What agents of the first release compare (`decide/records`) stays: those are codes.
"""

import argparse
import ast
import hashlib
import importlib.abc
import importlib.machinery
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import CodeType, ModuleType

WHERE = "reconciler.decide."
CODES = "reconciler.decide.records"


class _Reworder(ast.NodeTransformer):
    """Changes each text that has a space, and is no docstring, at both ends."""

    def visit_Expr(self, node: ast.Expr) -> ast.AST:
        is_docstring = isinstance(node.value, ast.Constant)
        return node if is_docstring else self.generic_visit(node)

    def visit_Constant(self, node: ast.Constant) -> ast.AST:
        if not isinstance(node.value, str) or " " not in node.value:
            return node
        return ast.copy_location(ast.Constant(f"<{node.value}>"), node)


class _Loader(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType:
        """Compile anew: a stored file has the old texts."""
        return self.source_to_code(self.get_data(self.path), self.path)

    def source_to_code(  # type: ignore[override]
        self, data: bytes, path: str, *, _optimize: int = -1
    ) -> CodeType:
        tree = ast.fix_missing_locations(_Reworder().visit(ast.parse(data)))
        code: CodeType = compile(tree, path, "exec", dont_inherit=True, optimize=_optimize)
        return code


class _Finder(importlib.abc.MetaPathFinder):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if not fullname.startswith(WHERE) or fullname.startswith(CODES):
            return None
        spec = importlib.machinery.PathFinder.find_spec(fullname, path, target)
        if spec is not None and spec.origin is not None:
            spec.loader = _Loader(fullname, spec.origin)
        return spec


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("seeds", help="FIRST:END")
    parser.add_argument("--reworded", action="store_true")
    options = parser.parse_args()
    if options.reworded:
        sys.meta_path.insert(0, _Finder())
    from tests.support.simulator.chaos import run_seed

    for seed in range(*map(int, options.seeds.split(":"))):
        outcome = run_seed(seed)
        events = [" ".join(line.split()[:3]) for line in outcome.trace]
        digest = hashlib.sha256("\n".join(events).encode()).hexdigest()
        print(seed, len(events), digest[:16], outcome.violation is None)
    return 0


if __name__ == "__main__":
    sys.exit(main())
