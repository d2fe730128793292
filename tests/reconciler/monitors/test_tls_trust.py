"""Every TLS client accepts the same certificates, whatever Python's defaults are."""

import ssl
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from reconciler.fences import _redfish_session
from reconciler.tls_trust import client_context

FLAGS = ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN


@pytest.mark.parametrize("default", [0, FLAGS])
def test_the_flags_do_not_depend_on_the_defaults(
    default: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def made(**_: object) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.verify_flags |= default
        return context

    monkeypatch.setattr(ssl, "create_default_context", made)
    monkeypatch.setattr("urllib3.util.create_urllib3_context", made)
    for context in (client_context(), _redfish_session._verifying(Mock(ca_file="/ca"))):
        assert context.verify_flags & FLAGS == ssl.VERIFY_X509_PARTIAL_CHAIN
        assert (context.verify_mode, context.check_hostname) == (ssl.CERT_REQUIRED, True)


def test_no_client_takes_the_defaults() -> None:
    root = Path(__file__).parents[3]
    files = (file for part in ("clusterctl", "reconciler") for file in (root / part).rglob("*.py"))
    users = [file.name for file in files if "create_default_context" in file.read_text()]
    assert users == ["tls_trust.py"], "use reconciler.tls_trust.client_context"
