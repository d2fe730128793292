"""Finds what a resource starts through wrapper scripts, in order to track it or warn of it."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from reconciler.decide.records.readiness import ReadinessWarning
from reconciler.plugin import Place
from reconciler.ports.inventory import StartCheck
from reconciler.ports.processes import Footprint
from reconciler.resources._footprint import gaps, of_calls
from reconciler.resources._shell_calls import Call, Calls, calls_of, is_remote
from specs.instances import plain_name

_STAYS = re.compile(r"(?m)^.*--(cgroups[= ](split|disabled)|keep-unit).*$")


@dataclass(frozen=True, slots=True)
class Launch:
    """The shell scripts that start and stop a workload.

    `by_action` means that the script gets the action as an argument, as an OCF agent does. The
    cluster agent cannot see the podman containers of users other than root.
    """

    start: str
    stop: str | None = None
    variables: Mapping[str, str] = field(default_factory=dict)
    directory: str = "/"
    user: str | None = None
    by_action: bool = False
    is_resident: bool = True

    async def calls(self, place: Place, action: str) -> Calls:
        text = self.start if action == "start" else self.stop or ""
        arguments, variables = [], dict(self.variables, CLUSTER_ACTION=action)
        variables |= {
            "CLUSTER_RESOURCE": plain_name(place.name),
            "CLUSTER_GROUP": plain_name(place.group),
        }
        if self.by_action:
            arguments, variables["__OCF_ACTION"] = [action], action
        read = place.host.scripts.read
        return await calls_of(text, arguments, variables, self.directory, read, place.mount_points)

    async def footprint(self, place: Place, direct: Footprint | None = None) -> Footprint:
        """Return the units, containers and domains that certainly belong to the workload.

        The result includes `direct`, the objects that the workload names without a wrapper script.
        """
        start, stop = await self.calls(place, "start"), await self.calls(place, "stop")
        found = of_calls(start.commands, stop.commands, is_resident=self.is_resident)
        foreign = place.other_groups_units()
        found = replace(found, units=tuple(unit for unit in found.units if unit not in foreign))
        return self.visible(found | (direct or Footprint()))

    def visible(self, found: Footprint) -> Footprint:
        """Remove the containers that the cluster agent cannot identify by name from `found`.

        In the container engine that the agent uses, the same name may mean a different container.
        """
        hidden = ["podman"] if self.user not in (None, "", "root", "0") else []
        hidden += ["docker", "podman"] if is_remote(self.variables) else []
        kept = tuple(one for one in found.containers if one[0] not in hidden)
        return replace(found, containers=kept)

    async def check(
        self, place: Place, known: tuple[ReadinessWarning, ...] = (), *, clients: bool = True
    ) -> StartCheck:
        """Return the `known` warnings, plus warnings about workloads that cannot be tracked.

        The added warnings concern called scripts and running docker or podman clients.
        """
        calls = await self.calls(place, "start")
        texts = dict(calls.texts)
        for call in calls.commands:
            if call.script:  # its program may be in a variable
                texts[call.script] += f"\n{' '.join(call.words)}"
        for words in await place.host.processes.container_clients(place.name) if clients else ():
            texts[words[0]] = shlex.join(words)
        found = {one.text: one for one in known}
        for path, text in texts.items():
            for one in gaps(_STAYS.sub("", text.replace("\\\n", " "))):
                found.setdefault(one.text, one.model_copy(update={"text": f"{path}: {one.text}"}))
        for path in filter(None, calls.unread[:1]):
            text = (
                f"{path} was not read, so a stop may miss what it starts; "
                "start containers, units and virtual machines directly"
            )
            found[text] = ReadinessWarning(code="not-covered", text=text, needs_action=False)
        looked = (*calls.texts, *(one.words[0] for one in calls.commands))
        paths = tuple(path for path in dict.fromkeys(looked) if path in calls.looked)
        return StartCheck(looked=paths, warnings=tuple(found.values()))


async def of_clients(place: Place) -> Footprint:
    """Return the containers that the resource's own processes run in the foreground right now.

    This needs no script analysis, so it also finds containers that a compiled program or a
    conditional command runs.
    """
    found = Footprint()
    for words in await place.host.processes.container_clients(place.name):
        found |= of_calls([Call(words, sure=True)], [])
    return found
