"""What is special about single types: refused settings, and what they check on the host."""

from pathlib import Path
from typing import Any

import pytest

from reconciler.monitors.address import Address
from reconciler.monitors.http import Http
from reconciler.monitors.ping import Ping
from reconciler.monitors.process import Process
from reconciler.plugin import Site
from reconciler.ports.host import Workload
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.loading.load import Source, load
from specs.loading.sources import read_sources
from specs.rules.check import check, errors_of
from tests.reconciler.monitors.conformance_setup import Asked
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import REGISTRY, permit, resource_from

EXAMPLE = Path(__file__).parents[3] / "examples/02-monitors"

ADDRESS = resource_from(
    "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: web-ip}\n"
    "spec: {group: web, type: floating-ip, address: 10.77.2.100/24}\n"
)
COMMON = {"target": "group/web"}


def site(host: MemoryHost) -> Site:
    return Site("m", "n1", host, Asked(Sample(None)), {"web-ip": ADDRESS})


@pytest.mark.parametrize(
    ("model", "settings", "words"),
    [
        (Http, {"url": "ftp://a/"}, "is not a URL"),
        (Http, {"url": "http://a:0/"}, "is not a URL"),
        (Http, {"url": "http://:80/"}, "is not a URL"),
        (Http, {"url": "http://eve:secret@a/"}, "user and password"),
        (Http, {"url": "http://a/\r\nX: y"}, "printable"),
        (Http, {"url": "http://a/", "expectStatus": ["2xx"]}, "is not a status"),
        (Http, {"url": "http://a/", "expectStatus": ["299-200"]}, "empty range"),
        (Http, {"url": "http://a/", "host": "a\r\nb"}, "pattern"),
        (Ping, {"addresses": []}, "at least 1"),
        (Ping, {"addresses": ["gateway"]}, "is not an IPv4 or IPv6 address"),
        (Process, {}, "either resource or pattern"),
        (Process, {"resource": "a", "pattern": "b"}, "either resource or pattern"),
        (Process, {"pattern": "("}, "not a regular expression"),
        (Address, {}, "either resource or address"),
    ],
)
def test_settings_that_cannot_work_are_refused(
    model: Any, settings: dict[str, Any], words: str
) -> None:
    with pytest.raises(ValueError, match=words):
        model.model_validate(COMMON | settings)


async def test_an_address_is_here_or_not() -> None:
    host = MemoryHost()
    by_resource = Address.model_validate(COMMON | {"resource": "web-ip"})
    by_address = Address.model_validate(COMMON | {"address": "10.77.2.100"})
    for monitor in (by_resource, by_address):
        assert (await monitor.sample(site(host))).healthy is False
    await host.network.add_address("10.77.2.100/24", "eth0", "web-ip", permit())
    for monitor in (by_resource, by_address):
        assert (await monitor.sample(site(host))).healthy


async def test_a_resource_without_an_address_says_nothing() -> None:
    monitor = Address.model_validate(COMMON | {"resource": "other"})
    with pytest.raises(ProbeUnavailable, match="resource other has no address"):
        await monitor.sample(site(MemoryHost()))


async def test_the_main_process_of_a_resource() -> None:
    host = MemoryHost()
    monitor = Process.model_validate(COMMON | {"resource": "web-server"})
    assert (await monitor.sample(site(host))).healthy is False
    await host.runners.start("web-server", Workload(("serve",)), permit())
    assert (await monitor.sample(site(host))).healthy
    host.runners.end("web-server", 3)
    ended = await monitor.sample(site(host))
    assert (ended.healthy, ended.reason) == (False, "the supervisor process is exited")
    assert "address already in use" in ended.output


ONCE = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: job}
spec: {group: web, type: application, command: [job], mode: one-shot}
"""
SYNC = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: job}
spec:
  group: web
  type: script
  start: {text: "#!/bin/sh\\nsystemctl start app\\n"}
"""


@pytest.mark.parametrize("text", [ONCE, SYNC])
async def test_a_resource_whose_program_ends_is_not_faulty_for_that(text: str) -> None:
    """The resource's mode tells the runner that it may end.

    A monitor must not restart a healthy resource.
    """
    host = MemoryHost()
    await host.runners.start("job", Workload(("job",)), permit())
    host.runners.end("job", 0)
    here = Site("m", "n1", host, Asked(Sample(None)), {"job": resource_from(text)})
    with pytest.raises(ProbeUnavailable, match="resource job has no main process"):
        await Process.model_validate(COMMON | {"resource": "job"}).sample(here)


@pytest.mark.parametrize(
    ("fields", "lacking"),
    [
        ("type: process, resource: job", "main process"),
        ("type: address, resource: job", "address"),
        ("type: disk, resource: job", "mounted disk"),
        ("type: disk-tur, resource: job", "device"),
    ],
)
def test_a_monitor_that_can_tell_nothing_is_a_warning(fields: str, lacking: str) -> None:
    monitor = (
        "apiVersion: clusterctl/v1\nkind: Monitor\nmetadata: {name: m}\n"
        f"spec: {{target: group/web, {fields}}}\n"
    )
    specs = load([Source("a.yaml", f"{ONCE}---\n{monitor}".encode())], REGISTRY)
    (found,) = [problem for problem in check(specs) if problem.code == "W0621"]
    assert (found.path, f"'job' has no {lacking}" in found.message) == ("spec.resource", True)


def test_the_example_loads_and_names_nothing_that_is_not_there() -> None:
    sources = read_sources([str(EXAMPLE)], None)
    specs = load(sources, REGISTRY)
    assert len(specs.monitors) == 5
    # The lab has its own Cluster and Servers. Everything else must be in the example.
    found = errors_of(check(specs))
    assert {problem.code for problem in found} <= {"E0204", "E0201", "E0205"}
    assert not [problem for problem in found if "monitors.yaml" in problem.file]
