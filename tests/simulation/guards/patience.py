"""Guards of `stallTolerance`, each with the way to switch it off."""

import pytest

from reconciler.decide.device_identity import Known
from reconciler.decide.fencing import execution, one_way, plan
from specs.cluster import Timing

Patch = pytest.MonkeyPatch


def no_stall_tolerance(patch: Patch) -> None:
    """Silence alone starts no fence before `stallTolerance` has passed."""
    patch.setattr(plan, "_is_due", lambda *_: True)


def no_command_within_the_tolerance(patch: Patch) -> None:
    """A fence that began on evidence sends no command before `stallTolerance` has passed."""
    patch.setattr(
        "reconciler.loops.right_to_fence.not_wanted",
        lambda intent, peers, _latest: execution.not_wanted(intent, peers),
    )


def no_tolerance_for_the_deaf(patch: Patch) -> None:
    """An owner that hears nobody has `stallTolerance`, too."""
    patch.setattr(one_way, "tolerated_until", lambda *_: float("-inf"))


def no_credit_for_answers(patch: Patch) -> None:
    """The tolerance of a server that answers without heartbeats counts from its last chance to."""
    patch.setattr(plan, "tolerated_until", lambda s, _server, since, **_: since + 4.0)


def no_patience_with_standbys(patch: Patch) -> None:
    """A silent server that owns nothing gets most of its session's life."""
    patch.setattr("reconciler.decide.servers.patience.IDLE_SHARE", 0.0)


def no_evidence(patch: Patch) -> None:
    """A server's own device that reads off ends the wait."""
    patch.setattr(plan, "reads_off", lambda *_: False)


def no_identity_of_evidence(patch: Patch) -> None:
    """Only a device that is surely the server's own, and never lied, gives evidence."""
    patch.setattr(Known, "identifies", lambda *_: True)


def no_longer_watchdog(patch: Patch) -> None:
    """A watchdog is armed with a time-out that outlasts a tolerated stall."""
    patch.setattr(Timing, "watchdog_timeout", lambda _self, written, _turns=1: written)


def no_later_stop(patch: Patch) -> None:
    """`onStoreLoss: stop` waits for the tolerance, too."""
    patch.setattr(Timing, "stop_after", property(lambda timing: timing.dead_man / 2))


def no_new_lease(patch: Patch) -> None:
    """A session is replaced when its life in the specs changes."""
    patch.setattr("reconciler.loops.session.slot_open", lambda _snapshot: True)
