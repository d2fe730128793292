"""Handles tool calls: decides which attribute is read or changed, and what is printed. No I/O.

Only the options that OCF agents use are implemented. Everything else is refused with an
explanation.
"""

import getopt
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from reconciler.crm_tools.status_xml import status_xml

UNAVAILABLE = 102
NO_SUCH = 105
USAGE = 64
UNIMPLEMENTED = 3

CLUSTER = ".cluster"
"""The key for cluster-wide attributes. No server can have this name."""

_OPTIONS: Mapping[str, tuple[str, str]] = {
    "crm_attribute": (
        "N:l:n:v:U:d:t:s:GDQqpz!",
        (
            "node= lifetime= name= attr-name= update= attr-value= default= type= set-name= query "
            "get-value delete delete-attr quiet promotion utilization inhibit-policy-engine"
        ),
    ),
    "crm_master": (
        "N:l:v:r:d:GDQq",
        (
            "node= lifetime= update= attr-value= resource= default= query get-value delete "
            "delete-attr quiet"
        ),
    ),
    "attrd_updater": (
        "n:v:U:B:N:d:s:S:l:DQARpq",
        (
            "lifetime= name= update= update-both= node= delay= set= delete query all refresh "
            "private quiet"
        ),
    ),
    "crm_node": ("nqlpi", "name quorum list partition cluster-id"),
    "crm_mon": ("1Xnr", "one-shot as-xml output-as= inactive group-by-node"),
    "cibadmin": ("Q", "query"),
    "crm_resource": (
        "r:p:v:g:d:N:zQqWmB",
        (
            "resource= set-parameter= parameter-value= get-parameter= delete-parameter= node= "
            "utilization quiet locate meta ban"
        ),
    ),
}
"""Short and long options, as `getopt` wants them."""

_LETTERS = {
    "node": "N",
    "lifetime": "l",
    "name": "n",
    "attr-name": "n",
    "update": "v",
    "attr-value": "v",
    "parameter-value": "v",
    "update-both": "v",
    "default": "d",
    "type": "t",
    "query": "G",
    "get-value": "G",
    "delete": "D",
    "delete-attr": "D",
    "quiet": "q",
    "promotion": "p",
    "utilization": "z",
    "resource": "r",
    "set-parameter": "p",
    "get-parameter": "g",
    "delete-parameter": "d",
    "all": "A",
    "locate": "W",
    "quorum": "q",
    "list": "l",
    "partition": "p",
    "cluster-id": "i",
    "ban": "B",
    "as-xml": "X",
    "output-as": "X",
    "one-shot": "1",
}
TOOLS = tuple(_OPTIONS)


@dataclass(frozen=True, slots=True)
class Call:
    """One tool call by an OCF agent. `resource` is the resource that the agent manages.

    `meta` holds the agent's variables `OCF_RESKEY_CRM_meta_*`, without that prefix.
    """

    tool: str
    arguments: Sequence[str]
    resource: str = ""
    meta: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The cluster state that tool calls depend on.

    `attributes` are keyed by server (or `CLUSTER`) and name. `owners` are the servers on which
    resources run. `instances` has the role on each server of the resources that run everywhere.
    `unclean` servers are lost, and not proven to have stopped their resources.
    """

    me: str
    servers: Sequence[str]
    online: Sequence[str]
    has_quorum: bool
    attributes: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    owners: Mapping[str, str] = field(default_factory=dict)
    instances: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    unclean: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Change:
    """A node attribute to write, or to remove if `value` is None. `kept` ones survive reboots."""

    where: str
    name: str
    value: str | None
    kept: bool


@dataclass(frozen=True, slots=True)
class Answer:
    """The tool's output and exit code, to be returned after `change` was stored.

    `fails` asks to treat the caller's instance as failed.
    """

    code: int = 0
    output: str = ""
    errors: str = ""
    change: Change | None = None
    fails: bool = False


def answer(call: Call, view: ClusterView) -> Answer:
    """Return the output, exit code and attribute change that result from a tool call."""
    if call.tool not in _OPTIONS:
        return Answer(UNIMPLEMENTED, errors=f"{call.tool}: not here: clusterctl does not know it\n")
    short, long = _OPTIONS[call.tool]
    try:
        found, rest = getopt.gnu_getopt(list(call.arguments), short, long.split())
    except getopt.GetoptError as error:
        text = f"{call.tool}: clusterctl emulates only the options that OCF agents need: {error}\n"
        return Answer(UNIMPLEMENTED, errors=text)
    if rest:
        return Answer(USAGE, errors=f"{call.tool}: unexpected argument {rest[0]!r}\n")
    options = {_letter(name): value for name, value in found}
    return _ANSWERS[call.tool](call, options, view)


def _letter(option: str) -> str:
    name = option.lstrip("-")
    return _LETTERS.get(name, name[:1]) if option.startswith("--") else name


def _crm_attribute(call: Call, options: Mapping[str, str], view: ClusterView) -> Answer:
    name = options.get("n", "")
    if "p" in options:
        return _crm_master(call, options, view)
    if not name:
        return Answer(USAGE, errors=f"{call.tool}: --name is missing\n")
    if "z" in options:
        name = f"utilization/{name}"
    where = options.get("N", view.me)
    # A lifetime without a server means this server; with neither, the attribute is cluster-wide.
    of_server = {"N", "l", "z"} & set(options) or options.get("t") in ("nodes", "status")
    kept = options.get("l", "reboot" if options.get("t") == "status" else "forever") == "forever"
    scope = "status" if not kept else "nodes"
    if not of_server:
        where, scope = CLUSTER, "crm_config"
    return _attribute(call, options, view, (where, name, kept), scope)


def _crm_master(call: Call, options: Mapping[str, str], view: ClusterView) -> Answer:
    name = f"master-{options.get('r') or call.resource}"
    kept = options.get("l", "reboot") == "forever"
    return _attribute(call, options, view, (options.get("N", view.me), name, kept), "status")


def _attribute(
    call: Call,
    options: Mapping[str, str],
    view: ClusterView,
    which: tuple[str, str, bool],
    scope: str,
) -> Answer:
    where, name, kept = which
    if "v" in options or "U" in options:
        return Answer(change=Change(where, name, options.get("v", options.get("U")), kept))
    if "D" in options:
        return Answer(change=Change(where, name, None, kept))
    value = view.attributes.get(where, {}).get(name, options.get("d"))
    if value is None:
        return _nothing(call, name)
    is_quiet = {"q", "Q"} & set(options)
    shown = name.rpartition("/")[2]
    return Answer(
        output=f"{value}\n" if is_quiet else f"scope={scope}  name={shown} value={value}\n"
    )


def _nothing(call: Call, name: str) -> Answer:
    text = f"{call.tool}: Error performing operation: No such device or address: {name}\n"
    return Answer(NO_SUCH, errors=text)


def _attrd_updater(call: Call, options: Mapping[str, str], view: ClusterView) -> Answer:
    name, where = options.get("n", ""), options.get("N", view.me)
    if "R" in options:
        return Answer()  # nothing waits to be written
    if not name:
        return Answer(USAGE, errors=f"{call.tool}: --name is missing\n")
    value = next((options[each] for each in ("v", "U", "B") if each in options), None)
    if value is not None or "D" in options:
        return Answer(change=Change(where, name, value, kept=False))
    servers = view.servers if "A" in options else (where,)
    known = [(server, view.attributes.get(server, {}).get(name)) for server in servers]
    lines = [f'name="{name}" host="{s}" value="{v}"\n' for s, v in known if v is not None]
    return Answer(output="".join(lines)) if lines else _nothing(call, name)


def _crm_node(_: Call, options: Mapping[str, str], view: ClusterView) -> Answer:
    ids = {server: number for number, server in enumerate(view.servers, start=1)}
    if "l" in options:
        states = ("member" if server in view.online else "lost" for server in ids)
        rows = (f"{ids[s]} {s} {state}\n" for s, state in zip(ids, states, strict=True))
        return Answer(output="".join(rows))
    if "p" in options:
        return Answer(output=" ".join(view.online) + "\n")
    if "q" in options:
        return Answer(output=f"{int(view.has_quorum)}\n")
    if "i" in options:
        return Answer(output=f"{ids.get(view.me, 0)}\n")
    return Answer(output=f"{view.me}\n")


def _crm_resource(call: Call, options: Mapping[str, str], view: ClusterView) -> Answer:
    resource = options.get("r") or call.resource
    if "B" in options and (resource, options.get("N", view.me)) == (call.resource, view.me):
        return Answer(fails=True)
    if "B" in options:
        text = f"{call.tool}: an agent can ban only its own instance; see clusterctl move\n"
        return Answer(UNIMPLEMENTED, errors=text)
    if "m" in options and "g" in options and resource == call.resource:
        value = call.meta.get(options["g"].replace("-", "_"))
        return _nothing(call, options["g"]) if value is None else Answer(output=f"{value}\n")
    if "W" in options and view.instances.get(resource):
        marks = {"primary": " Promoted"}
        rows = (
            f"{server}{marks.get(role, '')}" for server, role in view.instances[resource].items()
        )
        return Answer(output="".join(f"resource {resource} is running on: {row}\n" for row in rows))
    if "W" in options:
        if resource not in view.owners:
            return Answer(output=f"resource {resource} is NOT running\n")
        return Answer(output=f"resource {resource} is running on: {view.owners[resource]}\n")
    name = options.get("p") or options.get("g") or options.get("d")
    if "z" not in options or not name:
        text = f"{call.tool}: resource settings are not supported; see clusterctl get resource\n"
        return Answer(UNIMPLEMENTED, errors=text)
    known = f"utilization/{resource}/{name}"
    if "g" not in options:
        return Answer(change=Change(CLUSTER, known, options.get("v"), kept=True))
    value = view.attributes.get(CLUSTER, {}).get(known)
    return Answer(output=f"{value}\n") if value is not None else _nothing(call, name)


def _crm_mon(call: Call, options: Mapping[str, str], view: ClusterView) -> Answer:
    if options.get("X") not in ("", "xml"):
        text = f"{call.tool}: only XML is supported; use clusterctl status\n"
        return Answer(UNIMPLEMENTED, errors=text)
    single = {name: {server: "started"} for name, server in view.owners.items()}
    roles = {**single, **view.instances}
    return Answer(output=status_xml(view.servers, view.online, view.unclean, roles))


def _cibadmin(call: Call, options: Mapping[str, str], _: ClusterView) -> Answer:
    """Return an empty CIB. Agents pass it on to `crm_mon`, which does not read it."""
    if not {"Q", "G"} & set(options):
        return Answer(UNIMPLEMENTED, errors=f"{call.tool}: there is no CIB to change\n")
    return Answer(output='<cib validate-with="none"><configuration/><status/></cib>\n')


_ANSWERS: Mapping[str, Callable[[Call, Mapping[str, str], ClusterView], Answer]] = {
    "crm_attribute": _crm_attribute,
    "crm_master": _crm_master,
    "attrd_updater": _attrd_updater,
    "crm_node": _crm_node,
    "crm_mon": _crm_mon,
    "cibadmin": _cibadmin,
    "crm_resource": _crm_resource,
}
