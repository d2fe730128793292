"""A cluster in memory, and a browser. Tests with `chromium` are marked long."""

from tests.support.cli.fixtures import cluster
from tests.support.console.fixtures import chromium as chromium
from tests.support.console.shop import shop

__all__ = ["chromium", "cluster", "shop"]
