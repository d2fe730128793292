"""Records a pair: two servers, and a third store member that only a survivor starts."""

from reconciler.decide.records.base import Record

FEATURE = "pair"


class Spare(Record):
    """Whether this cluster is to be a pair, and which store member is its spare (run/spare).

    `wanted` is set by `cluster init` and `cluster pair`. The enrolment service fills in the other
    fields after it has added the member, and clears them after it has removed it. `member` is
    etcd's member id, and is valid only in the etcd cluster `store_id`.

    `ending` is a former `member` that stays in etcd until both agents have given it up. `joining`
    names a server for whose join the pair was ended.
    """

    wanted: bool = True
    member: str = ""
    store_id: str = ""
    servers: tuple[str, ...] = ()
    ending: str = ""
    joining: str = ""

    def partner(self, server: str, store_id: str) -> str | None:
        """Return the other server of the pair; None if `server` is in no pair in this store."""
        if not self.member or self.store_id != store_id or server not in self.servers:
            return None
        return next((name for name in self.servers if name != server), None)


class Vote(Record):
    """One server's part in the protocol of the spare vote (run/pair/<server>).

    `ticket` is a random value that ends with the server's boot; it is "" while the server yields.
    `vouches_for` is a ticket of the other server, which is armed once it reads that. `holds` is the
    id of this server's holder file, if it has one, and `awake` means that its spare votes.

    `spare_problem` says why this server cannot start the spare. `spare_ready` means that its copy
    of the spare's data is complete, so that the spare starts quickly. `unchecked` means that it has
    yet to compare its history with the other server's, and `fork` says how the two differ.
    """

    server: str
    boot_id: str
    member: str
    ticket: str = ""
    vouches_for: str = ""
    armed: bool = False
    holds: str = ""
    awake: bool = False
    spare_ready: bool = False
    spare_problem: str = ""
    unchecked: bool = False
    fork: str = ""


class GivenUp(Record):
    """Says that a pair's store was rebuilt without this server (run/given-up/<server>).

    The server's mirrors then count as reverted to a snapshot, once for each random `mark`.
    """

    mark: str
