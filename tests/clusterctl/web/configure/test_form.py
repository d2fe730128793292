"""Forms write what was typed into the YAML, and nothing else."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from clusterctl.planning.edits import Content, Edit
from clusterctl.web.console.configure.form import Shape, blank, filled, form_of, topic_of
from clusterctl.web.console.configure.writing import value_at
from clusterctl.web.console.wizard.monitors import suggestions
from clusterctl.web.console.wizard.servers import shared_networks
from reconciler.diagnostics import choices
from specs.editing.text_edit import data_of
from specs.loading.load import Source, load, read_sources
from specs.rules.check import check
from specs.schema import explain, topics
from tests.support.configure.fixtures import Opener, all_types

GROUP = """\
# the shop
apiVersion: clusterctl/v1
kind: Group
metadata: {name: 'web'}
spec:
    servers:
    - n1   # fast
    - n2   # slow
    startup: manual  # until March
"""
EXAMPLES = sorted((Path(__file__).parents[4] / "examples").glob("[0-9]*"))


def typed(text: str, *forms: dict[str, Any]) -> str:
    for form in forms:
        posted = {name: one if isinstance(one, list) else [one] for name, one in form.items()}
        text, refused = filled(text, form_of(text, all_types()), posted)
        assert refused == {}
    return text


@pytest.mark.parametrize(
    ("form", "old", "new"),
    [
        ({"spec.startup": "auto"}, "manual", "auto"),
        ({"spec.startup": ""}, "startup: manual  ", ""),
        ({"spec.servers": ["", "n2 ", ""]}, "    - n1   # fast\n", ""),
        ({"spec.activationRetries": "2"}, "March\n", "March\n    activationRetries: 2\n"),
        ({"metadata.labels": ["a.b", "1", "", ""]}, "'web'", "'web', labels: {a.b: \"1\"}"),
        ({"spec.nothing": "1", "add": "nothing", "remove": ""}, "", ""),
    ],
)
def test_a_field_changes_only_its_own_bytes(form: dict[str, Any], old: str, new: str) -> None:
    assert typed(GROUP, form) == GROUP.replace(old, new)


def test_what_is_added_and_taken_back_leaves_no_trace() -> None:
    field = "spec.failover.maxFailures"
    assert typed(GROUP, {field: "5"}, {field: ""}) == GROUP
    assert typed(GROUP, {"add": "spec.after"}, {"remove": "spec.after[0]"}) == GROUP


def test_an_untouched_field_does_not_undo_a_change_of_the_yaml() -> None:
    edited, form = GROUP.replace("n2", "n3"), form_of(GROUP, all_types())
    posted = {"spec.servers": ["n1", "n2", ""], "spec.startup": ["auto"]}
    assert filled(edited, form, posted) == (edited.replace("manual", "auto"), {})


def test_sections_and_scripts_are_written_as_blocks() -> None:
    level = "spec.fencing.levels[0]"
    adding = ({"add": "spec.fencing"}, {"add": "spec.fencing.levels"}, {f"{level}.type": "ipmi"})
    server = typed(blank("Server", "n1"), *adding, {f"{level}.port": "624"})
    assert server.endswith("spec:\n  fencing:\n    levels:\n    - type: ipmi\n      port: 624\n")
    script = typed(blank("resource/script"), {"spec.start.text": "#!/bin/sh\n\n  a: b # c\n"})
    assert script.endswith("  start:\n    text: |\n      #!/bin/sh\n\n        a: b # c\n")


@pytest.mark.parametrize("text", ["no", "a: b #c", " a\n---\nkind: X\n\n", "*a", "日\u2028本\n"])
def test_text_stays_text(text: str) -> None:
    made = typed(blank("resource/application"), {"spec.command": [text], "spec.env": [" K", text]})
    assert data_of(made)["spec"] == {"type": "application", "command": [text], "env": {"K": text}}


@pytest.mark.parametrize(
    ("mine", "theirs", "both"),
    [("Xbc", "aYc", "XYc"), ("Xbc", "Ybc", ""), ("abcX", "abcY", ""), ("c", "aYc", "")],
)
def test_changes_of_different_lines_are_merged(mine: str, theirs: str, both: str) -> None:
    def content(lines: str) -> Content | None:
        return Content(text="".join(f"{line}\n" for line in lines)) if lines else None

    assert Edit(old=content("abc"), new=content(mine)).merged_with(content(theirs)) == content(both)


def test_only_networks_of_all_servers_are_proposed() -> None:
    own = {n: [f"10.1.0.{n}/24", f"10.2.0.{n}/24", "172.17.0.1/16", f"10.9.{n}.1/24"] for n in "12"}
    assert shared_networks(own, ["10.2.0.1"]) == {"private": "10.2.0.0/24", "public": "10.1.0.0/24"}


def test_a_server_lists_its_units_and_agents(tmp_path: Path) -> None:
    agents = "usr/lib/ocf/resource.d/heartbeat"
    files = (
        "etc/systemd/system/a.service",
        "usr/sbin/fence_x",
        f"{agents}/nginx",
        f"{agents}/.lib",
    )
    for name in files:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch(0o755)
    found = choices.read(tmp_path)
    listed = [name for kind in ("unit", "agent", "fence-agent") for name in found[kind]]
    assert listed == ["a.service", "heartbeat:nginx", "fence_x"]


def rebuilt(text: str, data: Any) -> str:
    """Enter an object with nothing but the inputs and buttons of its form."""
    for _ in range(20):
        form: dict[str, Any] = {}
        for field in form_of(text, all_types()).walk():
            wanted = value_at(data, field.path)
            if field.shape in (Shape.VALUE, Shape.LIST, Shape.PAIRS):
                form[field.name] = replace(field, value=wanted).texts
            elif field.shape is Shape.SECTIONS and len(field.children) < len(wanted or ()):
                form["add"] = field.name
            elif field.removable and field.value is None and wanted is not None:
                form.setdefault("add", field.name)
        if text == (text := typed(text, form)):
            break
    return text


@pytest.mark.long
@pytest.mark.timeout(400)
async def test_every_kind_and_type_has_a_form_that_can_enter_its_example(person: Opener) -> None:
    page, types = await person("/configure"), all_types()
    texts = [
        explain(topic, types).partition("\nExample:\n\n")[2].split("\n---\n")[0] + "\n"
        for topic in topics(types)
    ]
    texts += [item.text for one in EXAMPLES for item in example(one).objects.values()]
    entered = {}
    for text in filter(lambda text: topic_of(data_of(text)), texts):
        data = data_of(text)
        entered[topic_of(data)] = text
        assert data_of(rebuilt(blank(topic_of(data)), data)) == data
    for topic in topics(types):
        if not topic.startswith(("fence/", "Resource", "Monitor")):
            page = await page.go(f"/configure/new?topic={topic}")
            text = entered[topic] if "/" in topic else entered.get(topic, blank(topic))
            page = await (await page.press("Check", {"text": text})).press("Check")
            assert page.fields["text"] == [text]


def example(folder: Path) -> Any:
    return load(read_sources([str(folder)], None), all_types())


@pytest.mark.long
def test_the_suggested_monitors_fit_the_groups_of_all_examples() -> None:
    seen = set()
    for specs in map(example, EXAMPLES):
        bare = specs.merged(specs, [ref for ref in specs.objects if ref.kind == "Monitor"])
        for group in bare.groups:
            for name, spec in suggestions(bare, group, all_types()).items():
                made = load([Source("made", blank("Monitor", name, **spec).encode())], all_types())
                assert [one for one in check(bare.merged(made)) if one.file == "made"] == []
                seen.add(spec["type"])
    assert seen >= {"address", "cifs", "disk", "service", "tcp", "virtual-machine"}
