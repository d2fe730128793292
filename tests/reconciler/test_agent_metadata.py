"""Metadata of resource agents and fence agents, as people write them."""

import pytest

from reconciler.agent_metadata import NoMetadata, read_metadata, seconds_of

TEXT = """a message
<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="demo" version="1.0">
<longdesc lang="en">
One thought
on two lines.

Another one.
</longdesc>
<shortdesc lang="en">A demo</shortdesc>
<parameters>
<parameter name="ip" unique="1" required="1">
<longdesc lang="en">The address.</longdesc>
<shortdesc lang="en">Address</shortdesc>
<content type="string" default="" />
</parameter>
<parameter name="mode" reloadable="1"><content type="select"><option value="a"/><option value="b"/>
</content></parameter>
<parameter name="old"><deprecated/><content type="integer" default="5"/></parameter>
</parameters>
<actions>
<action name="start" timeout="1m" />
<action name="monitor" timeout="20s" interval="10" depth="0"/>
<action name="monitor" timeout="40" interval="60s" depth="10"/>
<action name="on" automatic="1"/>
</actions>
</resource-agent>
another message
"""


def test_everything_is_read() -> None:
    found = read_metadata(TEXT)
    assert (found.name, found.summary) == ("demo", "A demo")
    assert found.text == "One thought on two lines.\n\nAnother one."
    ip, mode, old = found.parameters
    assert (ip.required, ip.unique, ip.reloadable, ip.default) == (True, True, False, "")
    assert (mode.kind, mode.choices, mode.reloadable) == ("select", ("a", "b"), True)
    assert (old.kind, old.default, old.deprecated) == ("integer", "5", True)
    times = [(a.name, a.depth, a.timeout_s, a.interval_s) for a in found.actions]
    assert times[:3] == [("start", 0, 60, 0), ("monitor", 0, 20, 10), ("monitor", 10, 40, 60)]
    assert found.actions[3].automatic
    assert found.action("monitor", 20) is None


def test_the_checks_need_no_descriptions() -> None:
    found = read_metadata(TEXT).without_texts()
    assert (found.text, found.parameters[0].text) == ("", "")
    assert found.parameters[0].summary == "Address"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "the agent printed nothing"),
        ("usage: demo", "the agent printed no metadata"),
        (
            "<resource-agent><a></resource-agent>",
            "the agent's metadata is not valid XML: mismatched tag",
        ),
        ("<resource-agent>&undefined;</resource-agent>", "the agent's metadata is not valid XML"),
    ],
)
def test_what_is_no_metadata_is_refused(text: str, reason: str) -> None:
    with pytest.raises(NoMetadata, match=reason):
        read_metadata(text)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("20", 20), ("20s", 20), ("500ms", 0.5), ("2 min", 120), ("1h", 3600), ("soon", 0), ("", 0)],
)
def test_times_have_many_forms(text: str, seconds: float) -> None:
    assert seconds_of(text) == seconds
