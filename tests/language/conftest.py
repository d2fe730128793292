from tests.clusterctl.conftest import cluster

__all__ = ["cluster"]
