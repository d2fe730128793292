"""Test folders share code only through tests/support."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
SUPPORT = Path("tests/support")
NESTED = ("clusterctl", "reconciler", "system")


def imported_files(source: str) -> Iterator[Path]:
    """Yield the modules under tests/ that the source imports, as paths without `.py`."""
    for statement in re.findall(
        r"^ *((?:from|import) tests\b(?:.*\([^)]*\)|.*))", source, re.MULTILINE
    ):
        node = ast.parse(statement).body[0]
        assert isinstance(node, ast.Import | ast.ImportFrom)
        parent = getattr(node, "module", "").replace(".", "/")
        for alias in node.names:
            path = Path(parent, *alias.name.split("."))
            is_module = (ROOT / path).is_dir() or (ROOT / path).with_suffix(".py").exists()
            yield path if is_module else Path(parent)


def suite_of(path: Path) -> Path:
    """Return the test folder of a path, such as tests/docs or tests/reconciler/mirror."""
    folder = path if (ROOT / path).is_dir() else path.parent
    is_nested = any(folder.is_relative_to(f"tests/{name}") for name in NESTED)
    return Path(*folder.parts[: 3 if is_nested else 2])


def may_import(importer: Path, module: Path) -> bool:
    if module == importer.with_suffix(""):  # a script for a child process, in a string
        return True
    if module.name == "conftest" or module.name.startswith("test_"):
        return False
    return suite_of(module) in (SUPPORT, suite_of(importer))


def test_folders_share_code_only_through_support() -> None:
    files = [path.relative_to(ROOT) for path in (ROOT / "tests").rglob("*.py")]
    imports = [(one, name) for one in files for name in imported_files((ROOT / one).read_text())]
    assert len(imports) > len(files)
    assert [f"{one} imports {name}" for one, name in imports if not may_import(one, name)] == []


@pytest.mark.parametrize(
    ("importer", "source"),
    [
        ("tests/docs/test_pages.py", "from tests.docs.test_commands import x"),
        ("tests/docs/test_pages.py", "from tests import (\n    conftest,\n)"),
        ("tests/docs/test_pages.py", "from tests.clusterctl.language import extract"),
        ("tests/support/processes.py", "import tests.simulation"),
        ("tests/test_data_guards.py", "from tests.clusterctl.language.extract import ROOT"),
    ],
)
def test_the_check_finds_a_forbidden_import(importer: str, source: str) -> None:
    (module,) = imported_files(source)
    assert not may_import(Path(importer), module)
