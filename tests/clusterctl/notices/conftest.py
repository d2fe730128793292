"""A certificate for receivers on loopback, and the cluster in memory."""

import ssl

import pytest

from reconciler.adapters.etcd import TlsFiles
from tests.support.cli.fixtures import cluster
from tests.support.notices.fixtures import _no_proxy as _no_proxy
from tests.support.notices.fixtures import pki as pki

__all__ = ["cluster"]


@pytest.fixture
def server_tls(pki: TlsFiles) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pki.cert, pki.key)
    return context
