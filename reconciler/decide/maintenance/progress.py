"""Records the progress of an update, reboot or shutdown, and drains the affected servers."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.records import Cordon, Requester
from reconciler.decide.records.maintenance import (
    CLUSTER,
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
)
from reconciler.decide.servers.drain import cordon_of, own_groups_on
from reconciler.decide.servers.membership import same_sessions, session_may_predate, session_of
from reconciler.decide.servers.store_life import generation
from reconciler.decide.snapshot import Snapshot, Stored
from specs.scalars import format_duration

RESUMABLE = (ProcedureKind.UPDATE, ProcedureKind.CLUSTER_SHUTDOWN)


@dataclass(frozen=True, slots=True)
class Progress:
    """The update, reboot or shutdown in progress, as seen during one decision.

    Its methods return the writes that advance or change the procedure.
    """

    snapshot: Snapshot
    keys: Keys
    stored: Stored[Procedure]

    @property
    def procedure(self) -> Procedure:
        return self.stored.record

    @property
    def waited_s(self) -> float:
        """The number of seconds since the current step began."""
        return self.snapshot.wall - self.procedure.step_wall

    def before_any_step(self) -> list[Write]:
        """Return the writes that must be stored before the procedure can take a step.

        They halt a procedure that was restored from a backup, or start the step timer of a new or
        resumed procedure.
        """
        if self.procedure.generation != generation(self.snapshot):
            return self.halt("the store was restored from a backup")
        return [] if self.procedure.step_wall else self._write(step_wall=self.snapshot.wall)

    def go(self, step: ProcedureStep, **changes: Any) -> list[Write]:
        procedure = self.procedure
        event = Reason.of(
            "procedure_advanced",
            kind=procedure.kind.value,
            step=step.value,
            server=changes.get("server", procedure.server),
            who=procedure.who,
        )
        fresh = {"step_wall": self.snapshot.wall, "reason": "", "begun": (), "result": None}
        return self._write(event, step=step, passed_wall=0.0, retreat={}, **fresh, **changes)

    def note(self, **changes: Any) -> list[Write]:
        """Return writes that update the procedure's record without advancing to the next step."""
        return self._write(**changes)

    def wait(self, reason: str, limit_s: float | None = None) -> list[Write]:
        """Record what the step waits for, and halt the procedure when the step times out."""
        limit_s = limit_s or self.procedure.step_timeout_s
        if self.waited_s >= limit_s:
            return self.halt(f"after {format_duration(limit_s)}, {reason}")
        return [] if reason == self.procedure.reason else self._write(reason=reason)

    def halt(self, reason: str, **changes: Any) -> list[Write]:
        """Return the writes that halt the procedure until an operator resumes it.

        A reboot or shutdown of a single server cannot be resumed. It is marked as failed, and the
        operator has to request it again.
        """
        procedure = self.procedure
        state = ProcedureState.HALTED if procedure.kind in RESUMABLE else ProcedureState.FAILED
        event = Reason.of(
            "procedure_halted", kind=procedure.kind.value, server=procedure.server, reason=reason
        )
        return self._write(event, state=state, reason=reason, **changes)

    def end(self, state: ProcedureState, **changes: Any) -> list[Write]:
        event = Reason.of("procedure_ended", kind=self.procedure.kind.value, result=state.value)
        return self._write(event, state=state, reason="", step_wall=self.snapshot.wall, **changes)

    def _write(self, event: Reason | None = None, **changes: Any) -> list[Write]:
        record = self.procedure.model_copy(update=changes)
        snapshot, revision = self.snapshot, self.stored.mod_revision
        rebooted = filter(self.has_rebooted, sorted(self.procedure.boots))
        # Comparing the sessions of all servers would not fit into one transaction.
        doubted = (server for server in rebooted if session_may_predate(snapshot, server, revision))
        depends = same_sessions(snapshot, self.keys, *doubted)
        return [Write(self.keys.procedure(CLUSTER), record, revision, event, depends)]

    def guarded(self, writes: list[Write]) -> list[Write]:
        """Return `writes`, made conditional on the procedure's record being unchanged.

        They then fail if, for example, an operator has cancelled the procedure meanwhile.
        """
        depends = ((self.keys.procedure(CLUSTER), self.stored.mod_revision),)
        return [replace(write, depends=depends) for write in writes]

    # -- servers -----------------------------------------------------------------------------

    def boots_of(self, servers: Iterable[str]) -> dict[str, str]:
        """Return the current boot id of each of these servers that has a store session."""
        sessions = (session_of(self.snapshot, server) for server in servers)
        return {s.record.server: s.record.boot_id for s in sessions if s is not None}

    def has_rebooted(self, server: str) -> bool:
        return self.boots_of([server]).get(server) not in (None, self.procedure.boots.get(server))

    def drain(self, server: str, *, ending: bool = False, this_boot: bool = False) -> list[Write]:
        """Return the writes that drain a server for the procedure.

        `ending` marks the server as shutting down: its heartbeats may then stop, and groups that no
        other server can take are stopped. With `this_boot`, the drain ends when the server reboots.
        A drain that an operator requested separately stays in force.
        """
        procedure = self.procedure
        cordon = cordon_of(self.snapshot, server) or Cordon(
            server=server,
            who=procedure.who,
            requester=Requester.PERSON,
            why=procedure.why or procedure.kind.value,
            since_wall=self.snapshot.wall,
            groups=own_groups_on(self.snapshot, server),
            procedure=procedure.id,
        )
        if ending:
            field = "boot_id" if this_boot and cordon.procedure == procedure.id else "last_boot"
            cordon = cordon.model_copy(update={field: procedure.boots[server]})
        return self._put_cordon(server, cordon)

    def undrain(self, server: str) -> list[Write]:
        """Return the writes that end the drain which this procedure put on the server."""
        stored = self.snapshot.cordons.get(server)
        if stored is None or stored.record.procedure == self.procedure.id:
            return self._put_cordon(server, None)
        return self._put_cordon(server, stored.record.model_copy(update={"last_boot": ""}))

    def _put_cordon(self, server: str, cordon: Cordon | None) -> list[Write]:
        stored = self.snapshot.cordons.get(server)
        if cordon == (stored.record if stored else None):
            return []
        return [Write(self.keys.cordon(server), cordon, stored.mod_revision if stored else 0)]
