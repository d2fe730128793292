"""Finds processes of a service that the cluster cannot track, and the users its units run as."""

import re
from collections.abc import Iterator

from reconciler.adapters.linux.unit_set import PULLS, Facts, UnitSet, related
from reconciler.ports.units import Gap, UnitCommands, UnitGap, UnitReview

_ESCAPES = {
    Gap.CONTAINER: (
        *("docker", "docker-compose", "podman", "podman-compose", "nerdctl", "ctr"),
        *("lxc", "lxc-start", "incus"),
    ),
    Gap.MACHINE: ("virsh", "machinectl", "systemd-nspawn"),
    Gap.KERNEL: ("rpc.nfsd", "nfsdctl", "exportfs", "targetctl", "nvmetcli", "ksmbd.mountd"),
    Gap.SESSION: ("su", "systemd-run"),
}
"""Programs that run their workload outside the cgroup of the unit that calls them."""

_STAYS = {"--cgroups=split", "--cgroups=disabled", "--keep-unit"}
_SHELLS = ("sh", "bash", "dash", "env")
_SWITCHES_TO = {"pg_ctlcluster": "postgres", "mysqld_safe": "mysql", "mariadbd-safe": "mysql"}
"""Launchers that start as root and then become the owner of the data."""


def review(units: UnitSet) -> UnitReview:
    """Return the parts of a service that the cluster cannot track, and the users it runs as."""
    services = {name: f for name, f in units.facts.items() if name.endswith(".service")}
    gaps = [gap for name, facts in services.items() for gap in _escapes(name, facts)]
    if units.is_umbrella and not gaps:
        gaps += _umbrella_gaps(units)
    for name in units.members:
        starters = related(units.facts[name], ("WantedBy", "RequiredBy")) - set(units.facts)
        if starters and units.facts[name]["UnitFileState"] == "enabled":
            gaps.append(UnitGap(Gap.ENABLED, name))
    for name, facts in units.facts.items():
        outside = sorted(related(facts, ("UpheldBy",)) - set(units.facts))
        gaps += [UnitGap(Gap.UPHELD, name, other) for other in outside]
    users = {
        user for name in (units.root, *units.started_workers) for user in _users(services[name])
    }
    commands = tuple(_commands(name, facts) for name, facts in services.items())
    return UnitReview(tuple(gaps), tuple(sorted(users)), tuple(units.started_workers), commands)


def _commands(name: str, facts: Facts) -> UnitCommands:
    def lines(*keys: str) -> tuple[tuple[str, ...], ...]:
        return tuple((path, *words[1:]) for key in keys for path, words, *_ in facts.get(key, ()))

    return UnitCommands(
        name,
        lines("ExecStartPre", "ExecStartPost", "ExecStart"),  # the workload outlasts the others
        lines("ExecStop", "ExecStopPost"),
        dict(one.partition("=")[::2] for one in facts.get("Environment", ())),
        tuple(path for path, _ in facts.get("EnvironmentFiles", ())),
        facts.get("WorkingDirectory", "").lstrip("!-") or "/",
        facts["User"],
    )


def _umbrella_gaps(units: UnitSet) -> Iterator[UnitGap]:
    facts = units.facts[units.root]
    only_pulls = _programs(facts) <= {"true"}
    pulled = sorted(related(facts, PULLS) - set(units.facts) - units.foreign)
    loose = [name for name in pulled if name.endswith(".service")] if only_pulls else []
    yield from (UnitGap(Gap.NOT_A_MEMBER, units.root, name) for name in loose)
    has_work = units.started_workers or any(map(units.is_active, units.workers)) or units.triggers
    if not (loose or has_work):
        yield UnitGap(Gap.EMPTY if only_pulls else Gap.UNWATCHED, units.root)


def _escapes(name: str, facts: Facts) -> Iterator[UnitGap]:
    line = " ".join(word for _, words, *_ in facts["ExecStart"] for word in words)
    if _STAYS.isdisjoint(line.replace("--cgroups ", "--cgroups=").split()):
        for code, programs in _ESCAPES.items():
            yield from (UnitGap(code, name, one) for one in programs if one in _programs(facts))


def _programs(facts: Facts) -> set[str]:
    """Return the program names in `ExecStart=`. In a shell command, every word counts as one."""
    paths: list[str] = []
    for path, words, *_ in facts["ExecStart"]:
        is_shell = path.rpartition("/")[2] in _SHELLS
        paths += re.split(r"[\s;&|()]+", " ".join(words)) if is_shell else [path]
    return {path.rpartition("/")[2] for path in paths}


def _users(facts: Facts) -> set[str]:
    if facts["DynamicUser"] or facts["User"].isdecimal():
        return set()  # neither needs an account
    if facts["User"]:
        return {facts["User"]}
    return {user for program, user in _SWITCHES_TO.items() if program in _programs(facts)}
