"""Specs of the monitors with result codes: what is refused, and what follows from each result."""

import re
from pathlib import Path

import pytest

from reconciler.monitors._results import REACTIONS
from reconciler.probe.result import Result
from specs.errors import SpecErrors
from specs.loading.load import Source, load
from specs.rules.monitor_rules import check_monitors
from tests.support.monitors.watch import Spec, document, spec_of
from tests.support.resources.places import REGISTRY

LOGIN = {"user": "u", "password": {"file": "/p"}}
DATABASE = {"type": "postgresql", "database": "shop", **LOGIN}
HTTP = {"type": "http", "url": "http://127.0.0.1/"}


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        (DATABASE | {"onResult": {"readonly": "warn"}}, "did you mean 'read-only'"),
        (DATABASE | {"onResult": {"full": "failvoer"}}, "did you mean 'failover'"),
        (DATABASE | {"table": "a; DROP TABLE b"}, "is not TABLE or SCHEMA.TABLE"),
        (DATABASE | {"password": "plain"}, "expected a mapping, found text"),
        (DATABASE | {"addresses": ["db:5432"]}, "omit any port"),
        (DATABASE | {"addresses": ["10.0.0.300"]}, "neither an address nor a host name"),
        (DATABASE | {"addresses": ["10.0.0.1/24"]}, "group/NAME"),
        (DATABASE | {"addresses": ["10.0.0.1"]}, "without TLS"),
        (DATABASE | {"socket": "/s", "tls": "required"}, "together with socket"),
        (DATABASE | {"caFile": "/ca"}, "until tls is set"),
        ({"type": "pop3", **LOGIN, "user": "u\r\nDELE 1"}, "one line"),
        ({"type": "imap", "user": "u"}, "needs a password"),
        ({"type": "ftp", "write": True}, "require a user"),
        ({"type": "dns", "name": "a", "expect": ["www"]}, "not a valid value for record type A"),
        (HTTP | {"headers": {"Authorization": "x"}}, "specs are not secret"),
        (HTTP | {"headers": {"A": "b\r\nC: d"}}, "one line"),
        (HTTP | {"body": "x"}, "needs method: POST"),
        ({"type": "link", "interface": "../x"}, "not the name of an interface"),
        ({"type": "process-name", "name": "/usr/sbin/nginx"}, "without its directory: 'nginx'"),
        ({"type": "multi", "monitors": ["a"], "failAt": 2}, "at most 1"),
        ({"type": "websphere", "profile": "/p", "applicationServer": "-all"}, "begin with -"),
        ({"type": "antivirus", "product": "officescan"}, "names of its processes"),
    ],
)
def test_what_cannot_work_is_refused(spec: Spec, words: str) -> None:
    with pytest.raises(SpecErrors, match=rf"m\.yaml:2.*{re.escape(words)}"):
        spec_of(spec)


@pytest.mark.parametrize(
    ("spec", "code"),
    [
        ({"type": "multi", "monitors": ["other"]}, "E0201"),
        ({"type": "multi", "monitors": ["m"]}, "E0207"),
        ({"type": "nfs", "addresses": ["group/wbe"]}, "E0201"),
        ({"type": "nfs", "addresses": ["resource/none"]}, "E0201"),
        ({"type": "nfs", "addresses": ["group/web"]}, "W0621"),
        ({"type": "db2", "database": "d", "user": "u", "password": {"file": "/p"}}, "W0665"),
    ],
)
def test_references_are_checked(spec: Spec, code: str) -> None:
    text = document("Group", "web", {}) + document("Monitor", "m", {"target": "group/web", **spec})
    specs = load([Source("m.yaml", text.encode())], REGISTRY)
    assert [problem.code for problem in check_monitors(specs)] == [code]


def test_the_page_has_every_result_with_its_reaction() -> None:
    page = (
        (Path(__file__).parents[3] / "docs/guides/monitors.md")
        .read_text()
        .partition("`onResult`")[0]
    )
    rows = re.findall(r"^\| `([a-z-]+)` \|.*\| ?(\w*) \|$", page, re.MULTILINE)
    assert dict(rows) == {result: REACTIONS.get(result, "") for result in Result}
