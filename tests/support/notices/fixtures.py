"""A certificate for receivers on loopback, and the cluster in memory."""

import pytest

from clusterctl.bootstrap import certificates
from reconciler.adapters.etcd import TlsFiles


@pytest.fixture(autouse=True)
def _no_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("no_proxy", "*")


@pytest.fixture(scope="session")
def pki(tmp_path_factory: pytest.TempPathFactory) -> TlsFiles:
    folder = tmp_path_factory.mktemp("pki")
    authority, key = certificates.make_authority("demo"), certificates.new_key()
    files = TlsFiles(folder / "ca.crt", folder / "server.crt", folder / "server.key")
    files.ca.write_bytes(authority.pem)
    files.cert.write_bytes(certificates.sign_server(authority, key.public_key(), "n1", ()))
    files.key.write_bytes(certificates.key_to_pem(key))
    return files
