"""Handles the requests that the agent and `clusterctl` send to a mirror engine.

status                            return everything, see `full_status`
prepare {named}                   -> {generation, header, boot}
promote {epoch, generation}       -> {path, size}
stop {limit}                      -> {clean, handed_over}, after both sides were flushed; the other
                                  side has `limit` seconds for it
abort {reason}                    let every request fail from now on
answer {number, refusal}          answer a question of the engine, see `control`
cut {reason}                      end the connection: the other side is known to be gone
limit {bytes}                     limit the background copy to so many bytes a second; 0: no limit
resync {how}                      `difference`: try to connect now; `full`: copy everything again;
                                  `checksum`: compare, and copy what differs
verify {id}                       compare both sides; the result is in the status
discard {confirm: RESOURCE}       give up this side's data (after a split brain)
accept {confirm: RESOURCE}        -> {generation}: allow promotion although data is missing
isolate {seconds} / rejoin        refuse the other side's stream for a while
grow {size}                       -> {size, scanned}: enlarge this side, after the other one. Ask
                                  again while `scanned` says how many percent were checked
quit                              end the engine
"""

from dataclasses import dataclass
from typing import Any

from reconciler.mirror.added_range import Scanning
from reconciler.mirror.checking import Checking
from reconciler.mirror.control import Answer
from reconciler.mirror.engine import STOP_LIMIT_S, Engine, EngineError
from reconciler.mirror.opening import room


@dataclass(frozen=True, slots=True)
class Asked:
    """One request on the control socket.

    A command handler that returns None must respond later by calling `answer`.
    """

    engine: Engine
    request: dict[str, Any]
    answer: Answer


def serve(engine: Engine) -> None:
    """Let the engine answer requests on its control socket."""

    def do(request: dict[str, Any], answer: Answer) -> None:
        found = _COMMANDS.get(str(request.get("do")))
        if found is None:
            answer({"ok": False, "error": f"unknown request {request.get('do')!r}"})
            return
        try:
            result = found(Asked(engine, request, answer))
        except (EngineError, OSError) as error:
            answer({"ok": False, "error": str(error)})
            return
        if result is not None:
            answer({"ok": True, **result})

    engine.do = do


def full_status(engine: Engine) -> dict[str, Any]:
    """Return the mirror's complete status, for display and for the resource driver.

    Sizes are in bytes, and rates in bytes per second. `data_as_of` is the recovery point: the
    wall-clock time up to which this side certainly has all data. It is None if the side is up to
    date. On a side without a primary, None means unknown. `room` is the size of the device (0 for a
    file). `peer_size` is the size of the other side while that side is connected.
    """
    header, primary = engine.disk.metadata.header, engine.primary
    block = 1 << engine.disk.metadata.geometry.block_shift
    status: dict[str, Any] = {
        **engine.brief(),
        "resource": header.resource,
        "server": engine.settings.server,
        "peer": engine.settings.peer,
        "peers": list(engine.settings.peers),
        "header": header.to_json(),
        "boot": engine.disk.boot,
        "size": header.size,
        "room": room(engine.settings),
        "checks_growth": True,
        "asynchronous": engine.settings.asynchronous,
        "bytes_to_copy": engine.disk.metadata.dirty.count * block,
        "limit": engine.limit,
        "connected": False,
        "address": "",
        "problem": engine.listening.failure,
        "content": engine.listening.scan.found if engine.listening.scan else "",
        "data_as_of": None,
    }
    if primary is not None:
        status |= _serving(engine)
    elif engine.listening.current is not None:
        peer = engine.listening.current
        status["connected"] = peer.session is not None
        status["data_as_of"] = peer.data_as_of or None
        status["follows_older_engine"] = not peer.checks_growth
        if peer.session is not None:
            status["bytes_to_copy"] = peer.session.to_copy * block
    elif not header.fresh:
        status["data_as_of"] = header.as_of or None
    return status


def _serving(engine: Engine) -> dict[str, Any]:
    primary, dialing = engine.primary, engine.dialing
    assert primary is not None  # noqa: S101 - the caller looked
    status: dict[str, Any] = {"connected": primary.link is not None}
    if dialing is not None:
        status |= {"address": dialing.address, "problem": dialing.problem}
        status["peer_size"] = dialing.peer_size if primary.link is not None else 0
        status["backlog"] = dialing.channel.backlog if dialing.channel is not None else 0
    if primary.verdict is not None:
        status["verdict"] = primary.verdict.meeting.value
        status["verdict_reason"] = primary.verdict.reason
    copying = primary.copying
    if primary.link is not None and copying.started_at is not None:
        took = max(0.001, engine.now() - copying.started_at)
        rate = copying.copied / took
        left = status.get("bytes_to_copy", engine.disk.metadata.dirty.count << 16)
        status |= {"copied": copying.copied, "rate": round(rate)}
        status["seconds_left"] = round(left / rate, 1) if rate else None
    if engine.checking is not None:
        status["verify"] = _compared(engine, engine.checking)
    return status


def _compared(engine: Engine, checking: Checking) -> dict[str, Any]:
    size = engine.disk.metadata.header.size
    rate = checking.done / max(0.001, engine.now() - checking.began)
    found: dict[str, Any] = {
        "id": checking.id,
        "done": checking.done,
        "different": checking.different[:1000],
        "ended": checking.ended,
        "repair": checking.repair,
    }
    if not checking.ended and checking.done:
        left = (size - checking.done) / rate
        found |= {"rate": round(rate), "seconds_left": round(left, 1)}
    return found


def _status(asked: Asked) -> dict[str, Any]:
    return {"status": full_status(asked.engine)}


def _prepare(asked: Asked) -> dict[str, Any]:
    generation = asked.engine.prepare(str(asked.request["named"]))
    header = asked.engine.disk.metadata.header
    return {"generation": generation, "header": header.to_json(), "boot": asked.engine.disk.boot}


def _promote(asked: Asked) -> dict[str, Any]:
    asked.engine.promote(int(asked.request["epoch"]), str(asked.request["generation"]))
    return {"path": asked.engine.settings.served, "size": asked.engine.disk.metadata.header.size}


def _stop(asked: Asked) -> None:
    asked.engine.stop(asked.answer, float(asked.request.get("limit", STOP_LIMIT_S)))


def _abort(asked: Asked) -> dict[str, Any]:
    if asked.engine.primary is not None:
        asked.engine.primary.abort(str(asked.request.get("reason", "told to")))
    return {}


def _answer(asked: Asked) -> dict[str, Any]:
    refusal = asked.request["refusal"]
    if asked.engine.primary is not None:
        number = int(asked.request["number"])
        asked.engine.primary.answered(number, None if refusal is None else str(refusal))
    return {}


def _cut(asked: Asked) -> dict[str, Any]:
    if asked.engine.dialing is not None:
        asked.engine.dialing.cut(str(asked.request.get("reason", "told to")))
    return {}


def _limit(asked: Asked) -> dict[str, Any]:
    asked.engine.limit = max(0, int(asked.request["bytes"]))
    if asked.engine.primary is not None:
        asked.engine.primary.copying.limit = asked.engine.limit
    return {}


def _resync(asked: Asked) -> dict[str, Any]:
    engine = asked.engine
    if engine.primary is None or engine.primary.over:
        raise EngineError("this side is not the primary: send the request to the other side")
    if engine.primary.suspended:
        raise EngineError("writes are suspended until the store answers")
    how = str(asked.request.get("how", "full"))
    if how == "checksum":
        return _verify(asked)
    if how == "full":
        # Rely on nothing: mark all blocks as dirty, so that the peer gets a full copy.
        engine.primary.cut("a full resync was requested")
        engine.disk.metadata.dirty.fill()
        engine.disk.metadata.save_bitmap()
        engine.checking = None  # the full copy makes its result obsolete
    if engine.dialing is not None:
        engine.dialing.hurry()
    return {}


def _verify(asked: Asked) -> dict[str, Any]:
    engine = asked.engine
    if engine.primary is None or engine.primary.over:
        raise EngineError("this side is not the primary: send the request to the other side")
    repair = asked.request.get("do") == "resync"
    number = str(asked.request.get("id", ""))
    engine.checking = Checking(engine.primary, number, repair, engine.now())
    engine.checking.pump(engine.primary.acked_seq)
    return {}


def _discard(asked: Asked) -> dict[str, Any]:
    if asked.engine.primary is not None:
        raise EngineError("this side is the primary: its data cannot be discarded")
    if asked.request.get("confirm") != asked.engine.settings.resource:
        raise EngineError("the resource's name must be repeated in 'confirm'")
    asked.engine.disk.metadata.save(discard=True)
    asked.engine.tell("mirror_discarded", who=str(asked.request.get("who", "")))
    return {}


def _accept(asked: Asked) -> dict[str, Any]:
    """Allow this side to become primary without the newest data, at an operator's request.

    Every obstacle to the promotion is cleared, except for an unfinished copy. The side's data
    generation does not change. If the request sets `first`, even a side that never received a copy
    may be promoted.
    """
    engine, header = asked.engine, asked.engine.disk.metadata.header
    if engine.primary is not None:
        raise EngineError("this side is already the primary")
    if asked.request.get("confirm") != engine.settings.resource:
        raise EngineError("the resource's name must be repeated in 'confirm'")
    if not header.consistent or (header.fresh and not asked.request.get("first")):
        raise EngineError("this side is an incomplete copy; wait until the copy has finished")
    engine.listening.dismiss("an operator is promoting this side")
    engine.disk.metadata.save(order_kept=False, isolated=False, discard=False)
    engine.tell("mirror_accepted", who=str(asked.request.get("who", "")))
    return {"generation": header.current}


def _isolate(asked: Asked) -> dict[str, Any]:
    if asked.engine.primary is not None:
        raise EngineError("only the secondary can be isolated, and this side is the primary")
    asked.engine.isolate(float(asked.request["seconds"]))
    return {}


def _rejoin(asked: Asked) -> dict[str, Any]:
    asked.engine.rejoin()
    return {}


def _grow(asked: Asked) -> dict[str, Any]:
    try:
        asked.engine.grow(int(asked.request["size"]))
    except Scanning as scan:
        return {"size": asked.engine.disk.metadata.header.size, "scanned": scan.percent}
    return {"size": asked.engine.disk.metadata.header.size}


def _quit(asked: Asked) -> dict[str, Any]:
    if asked.engine.primary is not None and not asked.engine.primary.over:
        raise EngineError("the engine cannot quit while this side is the primary")
    asked.engine.quit = True
    return {}


_COMMANDS = {
    "status": _status,
    "prepare": _prepare,
    "promote": _promote,
    "stop": _stop,
    "abort": _abort,
    "answer": _answer,
    "cut": _cut,
    "limit": _limit,
    "resync": _resync,
    "verify": _verify,
    "discard": _discard,
    "accept": _accept,
    "isolate": _isolate,
    "rejoin": _rejoin,
    "grow": _grow,
    "quit": _quit,
}
