"""Setup that `test_bootstrap_enrolment.py` shares with other tests."""

import json
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec

from clusterctl.bootstrap import certificates, tokens
from clusterctl.bootstrap.admission import Enrolment
from clusterctl.host.facts import Facts
from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.etcd.admin import EtcdMember, Permission, TooManyLearners
from reconciler.decide.keys import Keys
from tests.support.memory_store import MemoryState, MemoryStore

KEYS = Keys("demo")
FACTS = Facts(
    cluster="demo",
    networks={"private": "127.0.0.0/16", "public": "127.1.0.0/16"},
    etcd_heartbeat_ms=50,
    etcd_election_ms=500,
)


@dataclass
class FakeAdmin:
    """The store's administration, remembered."""

    known: list[EtcdMember] = field(
        default_factory=lambda: [
            EtcdMember(1, "n1", ("https://127.0.0.1:2380",), ("https://127.0.0.1:2379",), False)
        ]
    )
    roles: dict[str, Sequence[Permission]] = field(default_factory=dict)
    users: dict[str, str] = field(default_factory=dict)
    learner_limit: int = 1
    spare_member: EtcdMember | None = None
    spares_added: int = 0

    async def members(self) -> tuple[EtcdMember, ...]:
        return tuple(self.known)

    async def spare(self) -> EtcdMember | None:
        return self.spare_member

    async def add_spare(self, peer_url: str) -> None:
        self.spares_added += 1
        new = EtcdMember(0xA0 + self.spares_added, "", (peer_url,), (), False)
        self.spare_member = self.spare_member or new

    async def add_learner(self, peer_url: str) -> EtcdMember:
        if sum(member.learner for member in self.known) >= self.learner_limit:
            raise TooManyLearners("too many learners")
        member = EtcdMember(len(self.known) + 1, "", (peer_url,), (), True)
        self.known.append(member)
        return member

    async def set_peer_urls(self, member_id: int, urls: Sequence[str]) -> None:
        self.known = [
            replace(each, peer_urls=tuple(urls)) if each.member_id == member_id else each
            for each in self.known
        ]

    async def promote(self, member_id: int) -> None:
        self.known = [
            replace(each, learner=False) if each.member_id == member_id else each
            for each in self.known
        ]

    async def remove(self, member_id: int) -> None:
        self.known = [each for each in self.known if each.member_id != member_id]
        if self.spare_member is not None and self.spare_member.member_id == member_id:
            self.spare_member = None

    async def set_role(self, role: str, permissions: Sequence[Permission]) -> None:
        self.roles[role] = permissions

    async def set_user(self, user: str, role: str) -> None:
        self.users[user] = role

    def started(self, number: int) -> None:
        """The member that joined as n<number> runs and has its vote."""
        self.known[-1] = replace(
            self.known[-1],
            name=f"n{number}",
            client_urls=(f"https://127.0.0.{number}:2379",),
            learner=False,
        )


@dataclass
class Joiner:
    """A machine that wants to join; its keys stay the same when it tries again."""

    server: str
    addresses: tuple[str, ...]
    keys: dict[str, ec.EllipticCurvePrivateKey] = field(
        default_factory=lambda: {
            name: certificates.new_key() for name in ("server", "agent", "admin")
        }
    )
    has_store_data: bool = False

    def ask(self, token: tokens.JoinToken, **changes: Any) -> dict[str, Any]:
        request = {
            "ask": "enrol-2",
            "token_id": token.token_id,
            "secret": token.secret,
            "server": self.server,
            "addresses": list(self.addresses),
            "requests": {
                name: certificates.make_request(key).decode() for name, key in self.keys.items()
            },
            "has_store_data": self.has_store_data,
        }
        return {**request, **changes}


class Cluster:
    """A first server's enrolment."""

    def __init__(self) -> None:
        self.store = MemoryStore(MemoryState(MonotonicClock()))
        self.admin = FakeAdmin()
        self.authority = certificates.make_authority("demo")
        self.key = json.dumps({"keys": ["00" * 32]}).encode()
        self.enrolment = Enrolment(self.authority, FACTS, lambda: self.key, self.store, self.admin)

    async def token(self, **wishes: Any) -> tokens.JoinToken:
        options = {"lifetime_s": 600.0, **wishes}
        return await tokens.create(
            self.store,
            KEYS,
            endpoints=("https://127.0.0.1:7401",),
            ca_sha256=certificates.fingerprint(self.authority.pem),
            **options,
        )
