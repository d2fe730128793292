"""Types of other packages are found through entry points. A bad one affects no other type."""

import ast
import inspect
import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from reconciler import agent, extensions, plugin
from reconciler.adapters.power import RegisteredPower
from reconciler.agent_types import AgentTypes
from reconciler.extension_guards import as_value_error
from reconciler.fences.all import AllDevices
from reconciler.plugin import FenceError, HostError, MonitorType, Registry, ResourceType
from reconciler.ports.power import WatchableDevice
from reconciler.resources.floating_ip import FloatingIp
from reconciler.spec_revisions import StoredObject, StoredSet
from reconciler.vocabulary import vocabulary_id
from specs.document import API_VERSION
from specs.errors import SpecErrors
from specs.loading.load import Source, load

ROOT = Path(__file__).parents[2]
EXAMPLE = (ROOT / "examples/extension/clusterctl_marker/__init__.py").read_text()
SPECS = Source("shop.yaml", (ROOT / "examples/extension/shop.yaml").read_bytes())
MARKER = "[clusterctl.resources]\nmarker-file = added:MarkerFile\n"
BOTH = f"{MARKER}[clusterctl.monitors]\nfile-handles = added:FileHandles\n"
FENCE = """
from typing import Literal
from reconciler.plugin import FenceType, live_field, type_field
class Pdu(FenceType):
    type: Literal["pdu"] = type_field("pdu", impact="none")
    outlet: int = live_field("The outlet.", example=1)
    def device(self, clock): ...
"""
PDU = "[clusterctl.fences]\npdu = added:Pdu\n"
LEVEL = {"type": "pdu", "outlet": 3}
DEVICE = """
    def device(self, clock): return Device()
from reconciler.plugin import PowerOffReport, PowerState
class Device:
    async def call(self, *arguments): BODY
    power_off = power_on = power_cycle = status = identify = self_test = prepare = call
"""

Install = Callable[..., Registry]


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Install]:
    monkeypatch.setattr(extensions, "DIRECTORY", tmp_path)
    monkeypatch.setattr(sys, "path", sys.path.copy())

    def installed(points: str, source: str = EXAMPLE, package: str = "added") -> Registry:
        (tmp_path / "added.py").write_text(source)
        (info := tmp_path / f"{package}-1.0.dist-info").mkdir()
        (info / "METADATA").write_text(f"Name: {package}\nVersion: 1.0\n")
        (info / "entry_points.txt").write_text(points)
        return Registry.discover()

    yield installed
    sys.modules.pop("added", None)


def test_resource_and_monitor_types_are_found(install: Install) -> None:
    types = install(BOTH)
    assert load([SPECS], types).resources["primary"].spec.type == "marker-file"
    assert {"marker-file", "floating-ip"} <= set(types.names("resource"))
    assert [found.problem for found in types.extensions()] == ["", ""]


def test_a_fence_type_is_found(install: Install) -> None:
    types = install("[clusterctl.fences]\npdu = added:Pdu\n", FENCE)
    assert types.fence_settings({"type": "pdu", "outlet": 3}).model_dump()["outlet"] == 3


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("import absent", "No module named 'absent'"),
        ("raise SystemExit(1)", "SystemExit"),
        ("class MarkerFile: ...", "not a subclass of ResourceType"),
        (EXAMPLE.replace("def changed", "def other"), "does not implement changed"),
        (EXAMPLE.replace("async def observe", "def observe"), "async def"),
        (EXAMPLE.replace('"marker-file"', '"other"'), "defines the type 'other'"),
        (EXAMPLE.replace("    level: ", "    other: "), "does not set `level`"),
        (EXAMPLE.replace("    level: ", "    aliases = ('fip',)\n    level: "), "aliases"),
        (EXAMPLE.replace("text: str", "text: 'Absent'"), "Absent"),
    ],
    ids=range(9),
)
def test_a_faulty_extension_is_reported(install: Install, source: str, problem: str) -> None:
    types = install(MARKER, source)
    assert "marker-file" not in types.names("resource")
    with pytest.raises(SpecErrors, match=f"'marker-file' of added 1.0 cannot be used.*{problem}"):
        load([SPECS], types)


@pytest.mark.parametrize("name", ["floating-ip", "fip"])
def test_a_built_in_name_cannot_be_taken(install: Install, name: str) -> None:
    types = install(MARKER.replace("marker-file", name), EXAMPLE.replace("marker-file", name))
    assert [found.problem for found in types.extensions()] == ["a built-in type has this name"]
    assert types.resource_model(name) is FloatingIp


def test_neither_of_two_packages_gets_a_name(install: Install) -> None:
    install(MARKER)
    types = install(MARKER, package="second")
    assert types.resource_model("marker-file") is None
    assert "added 1.0 and second 1.0" in types.problem("resource", "marker-file")


def test_damaged_metadata_is_reported(install: Install) -> None:
    types = install("[clusterctl.resources]\nno equals sign\n")
    assert "floating-ip" in types.names("resource")
    assert "cannot be listed" in types.extensions()[0].problem


async def test_an_exception_fails_only_the_resource(install: Install) -> None:
    spec = load([SPECS], install(BOTH)).resources["primary"].spec
    with pytest.raises(HostError, match=r"MarkerFile\.observe raised AttributeError"):
        await spec.observe(None)


def _raising(method: str, error: str) -> str:
    return (
        f"{EXAMPLE}\nfrom reconciler.plugin import ResourceError\n"
        f"async def broken(self, *arguments): raise {error}\nMarkerFile.{method} = broken\n"
    )


@pytest.mark.parametrize("method", ["observe", "adapt", "migrate", "give_up"])
@pytest.mark.parametrize("error", ["ResourceError('bug')", "SystemExit('bug')"])
async def test_an_error_that_the_caller_does_not_handle_is_converted(
    install: Install, method: str, error: str
) -> None:
    spec = load([SPECS], install(BOTH, _raising(method, error))).resources["primary"].spec
    with pytest.raises(HostError, match="bug"):
        await getattr(spec, method)(None)


@pytest.mark.parametrize("method", ["warm_up", "refresh_observation", "start_limit", "stop_limit"])
@pytest.mark.parametrize("error", ["KeyError('bug')", "TimeoutError('bug')"])
async def test_a_method_that_cannot_fail_has_a_logged_fallback(
    install: Install, method: str, error: str
) -> None:
    spec = load([SPECS], install(BOTH, _raising(method, error))).resources["primary"].spec
    expected = {
        "warm_up": None,
        "refresh_observation": False,
        "start_limit": spec.start_timeout,
        "stop_limit": spec.stop_timeout,
    }
    with capture_logs() as logged:
        assert await getattr(spec, method)(None) == expected[method]
    assert "bug" in logged[0]["error"]


_COROUTINES = [name for name, one in vars(ResourceType).items() if inspect.iscoroutinefunction(one)]


@pytest.mark.parametrize("method", _COROUTINES)
async def test_no_coroutine_of_a_resource_type_can_exit(install: Install, method: str) -> None:
    types = install(BOTH, _raising(method, "SystemExit('bug')"))
    spec = load([SPECS], types).resources["primary"].spec
    with capture_logs() as logged:
        try:
            await getattr(spec, method)(None)
        except HostError as error:
            logged.append({"error": str(error)})
    assert "SystemExit: bug" in logged[0]["error"]


async def test_a_probe_cannot_exit(install: Install) -> None:
    source = _raising("keep", "SystemExit('bug')") + "FileHandles.sample = broken\n"
    (monitor,) = load([SPECS], install(BOTH, source)).monitors.values()
    with pytest.raises(HostError, match="SystemExit: bug"):
        await monitor.spec.sample(None)


@pytest.mark.parametrize("error", ["KeyError", "SystemExit"])
def test_a_synchronous_member_falls_back_to_a_safe_result(install: Install, error: str) -> None:
    source = f"""{EXAMPLE}
def broken(self, *arguments): raise {error}('bug')
def later(self, networks): yield broken(self)
MarkerFile.one_writer, MarkerFile.addresses, MarkerFile.refusals = property(broken), broken, later
FileHandles.members = broken
"""
    with capture_logs() as logged:
        specs = load([SPECS], install(BOTH, source))
        spec, (monitor,) = specs.resources["primary"].spec, specs.monitors.values()
        for _ in range(2):
            assert (spec.one_writer, spec.addresses(), monitor.spec.members()) == (True, (), ())
            assert "bug" in next(spec.refusals(()))[1]
    assert [one["event"] for one in logged] == ["extension_raised"] * 4


def test_members_that_are_not_overridden_stay_as_they_are(install: Install) -> None:
    """The search for stray instances skips a type that has the default `find_stray`."""
    assert install(BOTH).resource_model("marker-file").find_stray is ResourceType.find_stray


@pytest.mark.parametrize("error", ["KeyError", "SystemExit"])
def test_a_validator_that_raises_only_refuses_the_specs(install: Install, error: str) -> None:
    validator = f"    def model_post_init(self, _): raise {error}\n    level: "
    types = install(BOTH, EXAMPLE.replace("    level: ", validator))
    with pytest.raises((SpecErrors, ValueError), match=r"KeyError|sys\.exit"), as_value_error():
        load([SPECS], types)


def test_a_check_of_fence_settings_cannot_exit(install: Install) -> None:
    types = install(PDU, f"{FENCE}    def mistake(self, server): raise SystemExit\n")
    with pytest.raises(FenceError, match="raised SystemExit"):
        types.fence_settings(LEVEL).mistake("n1")


def test_an_agent_names_a_package_that_was_removed(install: Install, tmp_path: Path) -> None:
    (saved := tmp_path / "extensions.json").write_text("[damaged")
    assert load([SPECS], AgentTypes(install(BOTH), saved)).resources["primary"]
    shutil.rmtree(tmp_path / "added-1.0.dist-info")
    for _ in range(2):
        spec = load([SPECS], AgentTypes(Registry.discover(), saved)).resources["primary"].spec
        assert "'marker-file' of added 1.0" in spec.why_type_is_unusable
        assert "no longer installed" in spec.why_type_is_unusable
        assert spec.one_writer
        assert not isinstance(spec, ResourceType)


def stored(*texts: str) -> StoredSet:
    return StoredSet(1, {str(n): StoredObject(text, "test", "") for n, text in enumerate(texts)})


REJECTS = """
class Strict(MarkerFile):
    @field_validator("text")
    @classmethod
    def _never(cls, text): raise ERROR("text is no longer allowed")
"""


@pytest.mark.parametrize("error", ["ValueError", "KeyError"])
def test_a_starting_agent_sets_aside_only_the_extension_that_rejects_the_specs(
    install: Install, tmp_path: Path, error: str
) -> None:
    code = EXAMPLE + "from reconciler.plugin import field_validator\n" + REJECTS
    registry = install(BOTH.replace("MarkerFile", "Strict"), code.replace("ERROR", error))
    shop, path = stored(SPECS.text.decode()), tmp_path / "extensions.json"
    types = AgentTypes(registry, path)
    for _ in range(2):
        found = types.load(shop)
        assert "it rejects the specs" in found.resources["primary"].spec.why_type_is_unusable
        assert all(isinstance(one.spec, MonitorType) for one in found.monitors.values())
    running = AgentTypes(registry, path)
    running.load(stored())
    with pytest.raises((SpecErrors, ValueError), match="no longer allowed"):
        running.load(shop)  # it keeps the revision that it has
    with pytest.raises(SpecErrors):
        AgentTypes(registry, path).load(stored("kind: Nonsense"))


@pytest.mark.parametrize("level", [LEVEL, {"type": "all", "devices": [LEVEL, LEVEL]}])
def test_without_a_fence_type_only_its_level_fails(
    install: Install, tmp_path: Path, level: dict
) -> None:
    registry = install(PDU, "import absent")
    spec = {"addresses": {"private": "10.77.1.11"}, "fencing": {"levels": [level]}}
    server = {"apiVersion": API_VERSION, "kind": "Server", "metadata": {"name": "n1"}, "spec": spec}
    found = AgentTypes(registry, tmp_path / "extensions.json").load(stored(json.dumps(server)))
    (loaded,) = found.servers["n1"].spec.fencing.levels
    power = RegisteredPower(registry, None)
    assert (power.outlets(loaded), power.tells_whose(loaded)) == ("", False)
    with pytest.raises(FenceError, match="fence type 'pdu'"):
        power.device(loaded)


def test_an_agent_loads_the_specs_without_a_monitor_type(install: Install, tmp_path: Path) -> None:
    registry = install(BOTH.replace("added:FileHandles", "absent:FileHandles"))
    types = AgentTypes(registry, tmp_path / "extensions.json")
    (monitor,) = load([SPECS], types).monitors.values()
    assert not isinstance(monitor.spec, MonitorType)
    assert "of added 1.0 cannot be used" in types.problem("monitor", monitor.spec.type)
    assert types.monitor_model("never-installed") is None


@pytest.mark.parametrize("error", ["KeyError", "SystemExit", "TimeoutError"])
async def test_a_fence_device_raises_only_fence_errors(install: Install, error: str) -> None:
    types = install(PDU, FENCE + DEVICE.replace("BODY", f"raise {error}('s3cret')"))
    device = RegisteredPower(types, None).device(LEVEL)
    assert not isinstance(device, WatchableDevice)
    calls = [device.power_on, device.power_cycle, device.status, device.prepare]
    for call in [*calls, lambda: device.power_off(1.0), lambda: device.identify(1)]:
        with pytest.raises(FenceError, match=rf"raised {error} at .*added\.py:\d+$") as raised:
            await call()
        assert "s3cret" not in str(raised.value)
    assert not (await device.self_test()).ok


async def test_a_fence_device_without_a_result_has_failed(install: Install) -> None:
    types = install(PDU, FENCE + DEVICE.replace("BODY", "pass") + "    look = call\n")
    device = RegisteredPower(types, None).device(LEVEL)
    for call in (device.look, lambda: device.power_off(1.0)):
        with pytest.raises(FenceError, match="returned no"):
            await call()
    assert not (await device.self_test()).ok


@pytest.mark.parametrize("member", ["device", "outlets", "bound_to", "tells_whose"])
def test_a_fence_type_that_raises_has_no_device(install: Install, member: str) -> None:
    decorator = "    @property\n" if member == "tells_whose" else ""
    source = f"{FENCE}{decorator}    def {member}(self, *arguments): raise KeyError\n"
    power = RegisteredPower(install(PDU, source), None)
    assert (power.outlets(LEVEL), power.tells_whose(LEVEL)) == ("", member != "tells_whose")
    with pytest.raises(FenceError, match="raised KeyError"):
        power.device(LEVEL, "guid")


async def test_a_device_that_stays_on_is_no_proof_within_all(install: Install) -> None:
    body = "return PowerOffReport(PowerState.ON, PowerState.ON, None, 0.0)"
    device = RegisteredPower(install(PDU, FENCE + DEVICE.replace("BODY", body)), None).device(LEVEL)
    with pytest.raises(FenceError, match="not every fence device reports power off"):
        await AllDevices((("pdu", device),), 60.0).power_off(1.0)


@pytest.mark.parametrize(
    ("source", "differs"), [(EXAMPLE, True), ("import absent", False)], ids=["good", "bad"]
)
def test_agents_publish_only_usable_extensions(
    install: Install, monkeypatch: pytest.MonkeyPatch, source: str, differs: bool
) -> None:
    monkeypatch.setattr("reconciler.vocabulary.installed", Registry.discover)
    without = vocabulary_id.__wrapped__()
    install(MARKER, source)
    assert (vocabulary_id.__wrapped__() != without) is differs


def test_built_in_types_need_no_search_for_packages() -> None:
    code = (
        "from reconciler import plugin; plugin.load_extensions = None\n"
        "types = plugin.Registry.discover()\n"
        "assert types.resource_model('fip') and types.monitor_model('ping')"
    )
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


def test_the_example_uses_only_public_names() -> None:
    imports = [node for node in ast.walk(ast.parse(EXAMPLE)) if isinstance(node, ast.ImportFrom)]
    (ours,) = [node for node in imports if node.module not in sys.stdlib_module_names]
    assert ours.module == "reconciler.plugin"
    assert {name.name for name in ours.names} <= set(plugin.__all__)


def test_the_manual_lists_every_public_name() -> None:
    page = (ROOT / "docs/reference/extensions.md").read_text()
    assert [name for name in plugin.__all__ if f"`{name}`" not in page] == []


def test_the_former_names_stay() -> None:
    assert (plugin.Place, plugin.Site) == (plugin.ResourceContext, plugin.MonitorContext)


def test_the_agents_check_names_a_faulty_extension(
    install: Install, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "argv", ["reconciler", "--check"])
    monkeypatch.setattr(agent.structlog, "configure", lambda **_: None)
    monkeypatch.setattr(agent, "LossyLog", lambda stream: stream)
    monkeypatch.setattr(agent, "load_config", lambda _: None)
    monkeypatch.setattr(agent, "installed", Registry.discover)
    assert agent.main() == 0
    install(MARKER, "import absent")
    assert agent.main() == agent.EXIT_BAD_CONFIG
    assert "No module named 'absent'" in capsys.readouterr().err
