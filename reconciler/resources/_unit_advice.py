"""Explains why the cluster cannot manage a systemd unit, or cannot track all that it runs."""

from reconciler.decide.records.readiness import ReadinessWarning
from reconciler.ports.units import Gap, Obstacle, UnitGap, UnitObstacle


def gap_warning(gap: UnitGap) -> ReadinessWarning:
    """Return the warning for a part of a unit's workload that the cluster cannot track.

    `clusterctl status` shows the warning only if the problem can be fixed on the server.
    """
    fixable = gap.code in (Gap.NOT_A_MEMBER, Gap.EMPTY, Gap.ENABLED, Gap.UPHELD)
    return ReadinessWarning(code=gap.code, text=_gap_text(gap), needs_action=fixable)


def named_container(unit: str, names: list[str]) -> ReadinessWarning:
    """Return the warning for a unit that runs named containers, which the cluster can track."""
    text = (
        f"{unit} runs a container, which is stopped, frozen and killed by its name "
        f"({', '.join(names)}); give it no restart policy, or its engine starts it again"
    )
    return ReadinessWarning(code=Gap.CONTAINER, text=text, needs_action=False)


def _gap_text(gap: UnitGap) -> str:
    unit, other = gap.unit, gap.other
    outside = f"{unit} uses {other}, so the cluster cannot freeze or kill its workload"
    match gap.code:
        case Gap.CONTAINER:
            return f"{outside}; run the container with --name, or with podman run --cgroups=split"
        case Gap.MACHINE:
            return f"{outside}; use a virtual-machine resource, or systemd-nspawn --keep-unit"
        case Gap.KERNEL:
            return f"{outside}; use a server in user space, see clusterctl create --help"
        case Gap.SESSION:
            return f"{outside}; run the program directly in ExecStart=, with User="
        case Gap.NOT_A_MEMBER:
            text = f"{unit} starts {other}, but does not stop it"
            return f"{text}; if that is the workload, add PartOf={unit}: systemctl edit {other}"
        case Gap.EMPTY:
            return (
                f"{unit} runs no process and starts no other unit; name the unit that does the work"
            )
        case Gap.UNWATCHED:
            text = f"{unit} stays active without a process, so its failure is not noticed"
            return f"{text}; name the unit that does the work, or add a monitor"
        case Gap.ENABLED:
            return refusal(unit, UnitObstacle(Obstacle.AT_BOOT, unit), "")
        case Gap.UPHELD:
            return f"{other} starts {unit} again after each stop; remove its Upholds="


def refusal(unit: str, found: UnitObstacle, server: str) -> str:
    """Return why the cluster cannot manage the unit, with the command that fixes it."""
    other = found.unit
    match found.code:
        case Obstacle.NO_SYSTEMD:
            return f"{server} does not run systemd; see clusterctl explain resource/application"
        case Obstacle.MISSING:
            meant = f"; did you mean {other!r}?" if other else ""
            return f"there is no {unit} on {server}{meant}: systemctl list-unit-files"
        case Obstacle.MASKED:
            return f"{unit} is masked: systemctl unmask {unit}"
        case Obstacle.BROKEN:
            return f"systemd cannot read {unit}: systemd-analyze verify {unit}"
        case Obstacle.ALIAS:
            return f"{unit} is an alias of {other}: write unit: {other}"
        case Obstacle.SYSV:
            text = f"{unit} is a SysV script, and systemd cannot tell whether it runs"
            return f"{text}; see clusterctl explain resource/script"
        case Obstacle.AT_BOOT if other == unit and unit.startswith("postgresql@"):
            # Debian's generator enables the unit again at reloads, unless start.conf forbids it.
            text = f"{unit} starts at boot, outside cluster control"
            return f"{text}: write manual into its start.conf, then run systemctl disable {unit}"
        case Obstacle.AT_BOOT if other == unit:
            return f"{unit} starts at boot, outside cluster control: systemctl disable {unit}"
        case Obstacle.AT_BOOT:
            text = f"{unit} is started by {other}, outside cluster control"
            return f"{text}: systemctl disable --now {other}"
        case Obstacle.ENDS:
            text = f"{unit} exits when its work is done (Type=oneshot), so it cannot be monitored"
            return f"{text}; use a job resource, or make it Type=exec: systemctl edit {unit}"
