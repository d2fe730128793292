"""What is declared is used, what is used is declared, and each has its reason on a page."""

import ast
import re
import sys
import tomllib
from pathlib import Path

from packaging.utils import canonicalize_name

from packaging.requirements import Requirement

ROOT = Path(__file__).parents[2]
PACKAGES = ("specs", "reconciler", "clusterctl")
# Import names that differ from the package's name, and parts of a package that pins them.
NAMES = {
    "argon2": "argon2-cffi",
    "pam": "python-pam",
    "dbus_fast": "dbus-fast",
    "dns": "dnspython",
    "grpc": "grpcio",
    "prometheus_client": "prometheus-client",
    "pyipmi": "python-ipmi",
    "pymysql": "PyMySQL",
    "ruamel": "ruamel.yaml",
}
PARTS = {"markupsafe": "jinja2", "pydantic_core": "pydantic"}

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
EXTRAS = {name: found for name, found in PROJECT["optional-dependencies"].items() if name != "dev"}
DRIVERS = {ROOT / f"reconciler/probe/clients/{name}.py" for name in EXTRAS}


def package_names(requirements: list[str]) -> set[str]:
    return {re.split(r"[<>=\[; ]", text, maxsplit=1)[0] for text in requirements}


def imported(*, by_drivers: bool = False) -> set[str]:
    found: set[str] = set()
    for path in (file for name in PACKAGES for file in (ROOT / name).rglob("*.py")):
        if (path in DRIVERS) != by_drivers:
            continue
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Import):
                found |= {alias.name.partition(".")[0] for alias in node.names}
            elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
                found.add(node.module.partition(".")[0])
    foreign = found - set(sys.stdlib_module_names) - set(PACKAGES)
    return {PARTS.get(name, NAMES.get(name, name)) for name in foreign}


def explained() -> set[str]:
    """Names in the first cell of the page's tables, up to those that are not used."""
    page = (ROOT / "docs/internals/dependencies.md").read_text(encoding="utf-8")
    used = page.partition("## Not used")[0]
    cells = re.findall(r"^\| (`[^|]*`) \|", used, flags=re.MULTILINE)
    return {name for cell in cells for name in re.findall(r"`([^`]+)`", cell)}


def test_imports_are_exactly_the_declared_packages() -> None:
    assert imported() == package_names(PROJECT["dependencies"])


def test_extras_are_exactly_what_the_drivers_import_and_have_their_reasons() -> None:
    declared = package_names([one for extra in EXTRAS.values() for one in extra])
    assert imported(by_drivers=True) == declared <= explained()


def test_each_python_package_has_its_reason() -> None:
    development = package_names(PROJECT["optional-dependencies"]["dev"])
    assert package_names(PROJECT["dependencies"]) | development <= explained()


def test_each_debian_package_has_its_reason() -> None:
    script = (ROOT / "packaging/tools/setup.sh").read_text(encoding="utf-8")
    pairs = re.findall(r"for pair in (.*); do", script)
    packages = {pair.partition(":")[2] for line in pairs for pair in line.split()}
    assert packages, "the script no longer lists program:package pairs"
    assert packages <= explained()


def pins(lock: str) -> set[tuple[str, str]]:
    text = (ROOT / f"packaging/requirements/{lock}.txt").read_text().replace("\\\n", "")
    lines = [line for line in text.splitlines() if not line.startswith("#")]
    assert all("--hash=sha256:" in line for line in lines)
    return {tuple(line.split()[0].split("==")) for line in lines}


def test_the_locks_satisfy_the_declared_ranges_and_agree() -> None:
    assert pins("runtime") < pins("dev") < pins("long")
    declared = {"runtime": PROJECT["dependencies"], "dev": PROJECT["optional-dependencies"]["dev"]}
    for lock, requirements in declared.items():
        locked = dict(pins(lock))
        for one in map(Requirement, requirements):
            assert locked[canonicalize_name(one.name)] in one.specifier, "next: make lock"
