from tests.support.cli.fixtures import cluster

__all__ = ["cluster"]
