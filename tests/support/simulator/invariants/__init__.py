"""What must never happen: one rule a file, each a pure reader of
`tests.support.simulator.facts`."""

from tests.support.simulator.facts import Fact
from tests.support.simulator.invariants.base import Invariant
from tests.support.simulator.invariants.bounded_escalation import BoundedEscalation
from tests.support.simulator.invariants.bounded_work import BoundedWork
from tests.support.simulator.invariants.convergence import Convergence
from tests.support.simulator.invariants.epoch_monotonic import EpochMonotonic
from tests.support.simulator.invariants.every_action_explained import EveryActionExplained
from tests.support.simulator.invariants.exclusion_kept import ExclusionKept
from tests.support.simulator.invariants.fence_in_force import FenceInForce
from tests.support.simulator.invariants.fence_keeps_quorum import FenceKeepsQuorum
from tests.support.simulator.invariants.idempotent import Idempotent
from tests.support.simulator.invariants.kept_together import KeptTogether
from tests.support.simulator.invariants.needless_fence import NeedlessFence
from tests.support.simulator.invariants.needless_reset import NeedlessReset
from tests.support.simulator.invariants.no_double_active import NoDoubleActive
from tests.support.simulator.invariants.no_lost_or_half_applied_spec import NoLostOrHalfAppliedSpec
from tests.support.simulator.invariants.no_orphan import NoOrphan
from tests.support.simulator.invariants.no_stale_memory import NoStaleMemory
from tests.support.simulator.invariants.no_start_without_proof import NoStartWithoutProof
from tests.support.simulator.invariants.one_decider import OneDecider
from tests.support.simulator.invariants.one_holder import OneHolder
from tests.support.simulator.invariants.one_primary import OnePrimary
from tests.support.simulator.invariants.pair_fence import PairFence
from tests.support.simulator.invariants.pause_kept import PauseKept
from tests.support.simulator.invariants.promise_kept import PromiseKept
from tests.support.simulator.invariants.proof_before_takeover import ProofBeforeTakeover
from tests.support.simulator.invariants.self_stop_in_time import SelfStopInTime
from tests.support.simulator.invariants.serves_on import ServesOn
from tests.support.simulator.invariants.serves_once import ServesOnce
from tests.support.simulator.invariants.stall_tolerated import StallTolerated
from tests.support.simulator.invariants.start_after_others import StartAfterOthers
from tests.support.simulator.invariants.start_stop_order import StartStopOrder
from tests.support.simulator.invariants.stop_in_time import StopInTime
from tests.support.simulator.invariants.terms_held import TermsHeld
from tests.support.simulator.invariants.thawed_by_its_owner import ThawedByItsOwner

ALL: tuple[type[Invariant], ...] = (
    NoDoubleActive,
    ServesOnce,
    OnePrimary,
    ThawedByItsOwner,
    ProofBeforeTakeover,
    NoStartWithoutProof,
    NoStaleMemory,
    OneDecider,
    OneHolder,
    PairFence,
    SelfStopInTime,
    StopInTime,
    TermsHeld,
    PromiseKept,
    ExclusionKept,
    KeptTogether,
    StartAfterOthers,
    EpochMonotonic,
    NoLostOrHalfAppliedSpec,
    NoOrphan,
    StartStopOrder,
    BoundedWork,
    BoundedEscalation,
    ServesOn,
    PauseKept,
    NeedlessFence,
    StallTolerated,
    NeedlessReset,
    FenceInForce,
    FenceKeepsQuorum,
    EveryActionExplained,
    Idempotent,
    Convergence,
)


def first_broken(history: list[Fact], kind: type[Invariant]) -> str | None:
    """What this invariant says of a history, or None."""
    invariant = kind()
    for fact in history:
        broken = invariant.see(fact)
        if broken is not None:
            return broken
    return None
