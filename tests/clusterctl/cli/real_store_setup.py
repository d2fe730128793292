"""Setup that `test_real_store.py` shares with other tests."""

import json
import os
import subprocess
import sys
from pathlib import Path

from reconciler.adapters.etcd import TlsFiles
from tests.support.lab.etcd_cluster import EtcdCluster


def context(directory: Path, etcd: EtcdCluster, tls: TlsFiles) -> Path:
    path = directory / "context.yaml"
    path.write_text(
        json.dumps(
            {
                "cluster": "demo",
                "endpoints": etcd.endpoints,
                "ca": str(tls.ca),
                "cert": str(tls.cert),
                "key": str(tls.key),
            }
        )
    )
    return path


def clusterctl(path: Path, *args: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "clusterctl.app", "--context", str(path), *args],
        env={k: v for k, v in os.environ.items() if not k.startswith("CLUSTERCTL_")},
        capture_output=True,
        text=True,
        check=False,
        timeout=30,
    )
