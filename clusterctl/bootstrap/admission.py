"""Decides for the enrolment service who may join, renew certificates or fetch a key.

The service never receives private keys. A request carries public keys, and proof that the joining
server holds the matching private keys.
"""

import asyncio
import hmac
import ipaddress
import logging
import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from clusterctl.bootstrap import certificates, departed, etcd_member, renewal, tokens
from clusterctl.bootstrap.downgrade import released_groups
from clusterctl.bootstrap.pairing import Members, PairChange
from clusterctl.bootstrap.witness_spec import WitnessSpecs
from clusterctl.host.facts import Facts, by_network
from clusterctl.host.layout import BootstrapError
from reconciler.adapters.etcd.admin import EtcdMember, MemberAway, NotCaughtUp, TooManyLearners
from reconciler.decide.keys import Keys
from reconciler.decide.records import Record
from reconciler.ports.store import Put, Store, StoreError, Transaction, Unchanged
from specs.scalars import Name

STORE_MEMBER_LIMIT = 5  # more voters make each write slower and outlive no more failures
PROMOTE_INTERVAL_S = 0.2

log = logging.getLogger("enrolment")


class EnrolRequest(BaseModel):
    """A request to join, with the server's name, its addresses and its signing requests.

    The address in the store's network comes first. A witness names its `witness_port`, on which it
    serves the store's clients and receives heartbeats. The next port is its member's peer port.

    `ask` is "enrol" up to 0.2.0, and "enrol-2" since. Older services accept any value there,
    whereas they would refuse a new field.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    ask: str
    token_id: str = Field(pattern=r"^[0-9a-f]{1,64}$")
    secret: str = Field(max_length=200)
    server: Name
    addresses: tuple[str, ...] = Field(min_length=1, max_length=16)
    requests: dict[str, str]
    has_store_data: bool = False
    witness_port: int | None = Field(default=None, ge=1024, le=65534)


class RenewRequest(BaseModel):
    """A request for new certificates. `admin` is the server's current administrator certificate."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    ask: str
    server: Name
    requests: dict[str, str]
    admin: str | None = Field(default=None, max_length=16_384)
    at: float
    nonce: str = Field(max_length=64)
    signature: str = Field(max_length=400)


class KeyRequest(BaseModel):
    """A server's request for the heartbeat keys or for the CA key.

    `request` carries the public key of the server's agent.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    ask: str
    server: Name
    request: str = Field(max_length=16_384)
    at: float
    nonce: str = Field(max_length=64)
    signature: str = Field(max_length=400)


class ServerRecord(Record):
    """Records the key that a server joined with. It is stored at tokens/server-<name>.

    The record prevents another machine from joining under the same name.
    """

    server: str
    key_digest: str
    addresses: tuple[str, ...]


class Admin(etcd_member.Access, etcd_member.Membership, Members, Protocol):
    """The methods of `EtcdAdmin` that the enrolment service uses."""

    async def members(self) -> tuple[EtcdMember, ...]: ...
    async def add_learner(self, peer_url: str) -> EtcdMember: ...
    async def promote(self, member_id: int) -> None: ...
    async def remove(self, member_id: int) -> None: ...


class Busy(BootstrapError):
    """Raised while another server is joining. The request can be repeated in a moment."""


class Enrolment:
    """Accepts or refuses requests to the enrolment service.

    This class uses no sockets, so tests can call it directly.
    """

    def __init__(
        self,
        authority: certificates.Authority,
        facts: Facts,
        read_cluster_key: Callable[[], bytes],
        store: Store,
        admin: Admin,
        *,
        trusted: bytes | None = None,
        held: Sequence[certificates.Authority] = (),
    ) -> None:
        """Set up enrolment.

        `trusted` is the content of ca.crt; `held` are the CAs whose keys are on this server.
        """
        self._authority = authority
        self._trusted = trusted or authority.pem
        self._ca_keys = [certificates.key_to_pem(each.key).decode() for each in held or [authority]]
        self._facts = facts
        self._read_cluster_key = read_cluster_key
        self._store = store
        self._admin = admin
        self._keys = Keys(facts.cluster)
        self._pair = PairChange(store, admin, self._keys)
        self._witnesses = WitnessSpecs(store, facts)
        self._one_at_a_time = asyncio.Lock()
        self.joining = asyncio.Event()
        self.replaced = asyncio.Event()  # behind the endpoints is another, restored store

    async def answer(self, ask: Mapping[str, Any], user: str = "") -> dict[str, Any]:
        """Handle one request, and return the response.

        A refusal is a response with an `error` field.

        `user` is the name in the client's TLS certificate, if the client presented a certificate.
        """
        try:
            if ask.get("ask") == "ca":
                return {"ca": self._authority.pem.decode(), "ports": self._facts.ports}
            if ask.get("ask") == "renew":
                return await self._renew(ask)
            if ask.get("ask") == "cluster-key":
                return await self._hand_out_key(ask)
            if ask.get("ask") == "ca-key":
                return await self._hand_out_ca_key(ask, user)
            request = EnrolRequest.model_validate(ask)
            async with self._one_at_a_time:
                return await self._enrol(request)
        except ValidationError as error:
            first = error.errors()[0]
            where = ".".join(str(part) for part in first["loc"])
            return {"error": f"the request is not valid: {where}: {first['msg']}"}
        except Busy as error:
            return {"error": str(error), "retry": True}
        except BootstrapError as error:
            return {"error": str(error)}
        except StoreError as error:
            log.warning("the store refused a request: %s", error)
            if getattr(self._store, "is_replaced", False):
                self.replaced.set()
            return {"error": f"the cluster's store does not answer ({error})", "retry": True}

    async def _enrol(self, request: EnrolRequest) -> dict[str, Any]:
        wanted = {
            name: certificates.request_key(text.encode()) for name, text in request.requests.items()
        }
        if not {"server", "agent"} <= set(wanted) <= {"server", "agent", "admin"}:
            raise BootstrapError(
                "the request must contain certificate signing requests for server, agent and "
                "optionally admin"
            )
        if request.witness_port and ("admin" in wanted or len(request.addresses) > 1):
            raise BootstrapError("a witness has one address, and no administrator's certificate")
        digest = certificates.public_key_digest(wanted["agent"])
        token = await self._admit(request, digest, wanted)
        await etcd_member.admit_agent(self._admin, self._keys, request.server)
        initial, endpoints = await self._store_member(request, replace=token.replace)
        if request.witness_port:
            await self._witnesses.add(request.server, request.addresses[0], request.witness_port)
        signed = {
            "server": certificates.sign_server(
                self._authority, wanted["server"], request.server, request.addresses
            ),
            "agent": certificates.sign_client(
                self._authority, wanted["agent"], certificates.agent_user(request.server)
            ),
        }
        if token.admin and "admin" in wanted:
            signed["admin"] = certificates.sign_client(
                self._authority, wanted["admin"], certificates.ADMIN_USER
            )
        log.info("server %s enrolled", request.server)
        # A repeated request may be a replay. The real server fetches the CA's keys later.
        gets_ca = "admin" in signed and initial is not None and not token.used_by
        return {
            "facts": self._facts.to_json(),
            "cluster_key": self._read_cluster_key().decode(),
            "certificates": {name: pem.decode() for name, pem in signed.items()},
            "endpoints": endpoints,
            "initial_cluster": initial,
            "authorities": self._trusted.decode(),
            "ca_keys": self._ca_keys if gets_ca else [],
        }

    async def _renew(self, ask: Mapping[str, Any]) -> dict[str, Any]:
        """Return new certificates for a server that has joined.

        Only its existing keys are signed.
        """
        request = RenewRequest.model_validate(ask)
        wanted = {
            name: certificates.request_key(text.encode()) for name, text in request.requests.items()
        }
        if not {"server", "agent"} <= set(wanted) <= {"server", "agent", "admin"}:
            raise BootstrapError(
                "the request must contain certificate signing requests for server, agent and "
                "optionally admin"
            )
        renewal.verify_request(wanted["agent"], ask, time.time())
        found = await self._store.get(self._keys.token(f"server-{request.server}"))
        known = ServerRecord.from_bytes(found.value) if found else None
        digest = certificates.public_key_digest(wanted["agent"])
        if known is None or not hmac.compare_digest(known.key_digest, digest):
            raise BootstrapError(
                f"no server {request.server} has joined with this key; join it again with a token"
            )
        renewal.require_living_authority(self._authority)
        user = certificates.agent_user(request.server)
        signed = {
            "server": certificates.sign_server(
                self._authority, wanted["server"], request.server, known.addresses
            ),
            "agent": certificates.sign_client(self._authority, wanted["agent"], user),
        }
        if "admin" in wanted:
            trusted = certificates.by_fingerprint(self._trusted).values()
            renewal.require_former_admin(trusted, wanted["admin"], request.admin)
            signed["admin"] = certificates.sign_client(
                self._authority, wanted["admin"], certificates.ADMIN_USER
            )
        log.info("the certificates of %s were renewed", request.server)
        return {"certificates": {name: pem.decode() for name, pem in signed.items()}}

    async def _hand_out_key(self, ask: Mapping[str, Any]) -> dict[str, Any]:
        """Return the heartbeat keys to a server that joined."""
        log.info("server %s fetched the cluster key", await self._joined_server(ask))
        return {"cluster_key": self._read_cluster_key().decode()}

    async def _hand_out_ca_key(self, ask: Mapping[str, Any], user: str) -> dict[str, Any]:
        """Return the CA keys to a server that is a store member and may administer the cluster.

        The server must present its administrator certificate in the TLS handshake. A signed request
        is not enough, because any server that received such a request could forward it.
        """
        server = await self._joined_server(ask)
        members = {each.name for each in await self._admin.members()}
        if user != certificates.ADMIN_USER or server not in members:
            raise BootstrapError(
                "only a store member with the administrator's certificate may fetch the CA key"
            )
        log.info("server %s fetched the CA key", server)
        return {"ca_keys": self._ca_keys}

    async def _joined_server(self, ask: Mapping[str, Any]) -> str:
        """Return the server that signed the request.

        It must have used the key that it joined with.
        """
        request = KeyRequest.model_validate(ask)
        key = certificates.request_key(request.request.encode())
        renewal.verify_request(key, ask, time.time())
        found = await self._store.get(self._keys.token(f"server-{request.server}"))
        known = ServerRecord.from_bytes(found.value) if found else None
        digest = certificates.public_key_digest(key)
        if known is None or not hmac.compare_digest(known.key_digest, digest):
            raise BootstrapError(
                f"no server {request.server} has joined with this key; join it again with a token"
            )
        return request.server

    async def _admit(
        self, request: EnrolRequest, digest: str, wanted: Mapping[str, Any]
    ) -> tokens.StoredToken:
        """Check the join token, and bind it to all keys of the joining server.

        Return the stored token as it was before this change.

        The same transaction binds the server's name to its agent's key.
        """
        all_keys = " ".join(certificates.public_key_digest(wanted[name]) for name in sorted(wanted))
        token_key = self._keys.token(request.token_id)
        found = await self._store.get(token_key)
        if found is None:
            raise BootstrapError(f"this cluster does not know the token; {tokens.NEXT}")
        token = tokens.StoredToken.from_bytes(found.value)
        token.check(request.secret, request.server, all_keys, time.time())
        if request.ask == "enrol" and (released := await released_groups(self._store, self._keys)):
            raise BootstrapError(
                f"this version could start the released group {released[0]} a second time; "
                "upgrade this server first"
            )
        if request.witness_port:
            await self._check_witness(request, request.witness_port)
        else:
            by_network(self._facts.networks, request.addresses)
        record_key = self._keys.token(f"server-{request.server}")
        previous = await self._store.get(record_key)
        await self._refuse_taken(request, digest, previous.value if previous else None, token)
        nonce = secrets.token_hex(8)
        used = token.model_copy(
            update={"nonce": nonce, "used_by": request.server, "used_by_key": all_keys}
        )
        record = ServerRecord(
            nonce=nonce, server=request.server, key_digest=digest, addresses=request.addresses
        )
        is_same = previous and ServerRecord.from_bytes(previous.value).key_digest == digest
        replaces = token.replace and not is_same
        result = await self._store.commit(
            Transaction(
                (
                    Unchanged(token_key, found.mod_revision),
                    Unchanged(record_key, previous.mod_revision if previous else 0),
                ),
                (
                    Put(token_key, used.to_bytes(), found.lease),
                    Put(record_key, record.to_bytes()),
                    *([departed.record(self._keys, request.server)] if replaces else []),
                ),
                guard=token_key,
            )
        )
        if not result.succeeded:
            raise Busy("the token was used by another server at the same moment; try again")
        return token

    async def _check_witness(self, request: EnrolRequest, port: int) -> None:
        """Refuse a witness that could not vote or get its spec, before anything has changed."""
        url = self._peer_url(request)
        others = [each for each in await self._admin.members() if url not in each.peer_urls]
        if any(each.name == request.server for each in others):
            raise BootstrapError(
                f"{request.server} is a store member with another address or port; first: "
                f"clusterctl cluster leave {request.server}"
            )
        if len(others) >= STORE_MEMBER_LIMIT:
            raise BootstrapError(
                f"the store already has {STORE_MEMBER_LIMIT} members, so a witness would not vote"
            )
        await self._witnesses.check(request.server, request.addresses[0], port)

    def _peer_url(self, request: EnrolRequest) -> str:
        facts = self._facts
        if request.witness_port:
            facts = facts.model_copy(update={"peer_port": request.witness_port + 1})
        return etcd_member.peer_url(request.addresses[0], facts)

    async def _refuse_taken(
        self,
        request: EnrolRequest,
        digest: str,
        previous: bytes | None,
        token: tokens.StoredToken,
    ) -> None:
        """Refuse a name or an address that another machine has."""
        if previous is not None and not token.replace:
            known = ServerRecord.from_bytes(previous)
            if known.key_digest != digest:
                raise BootstrapError(
                    f"a server named {request.server} has already joined with another key; if this "
                    "machine replaces it: clusterctl cluster token --replace"
                )
        listing = await self._store.list(self._keys.token("server-"))
        taken = {
            _normal(address): record.server
            for record in (ServerRecord.from_bytes(item.value) for item in listing.items)
            for address in record.addresses
        }
        for address in request.addresses:
            other = taken.get(_normal(address), request.server)
            if other != request.server:
                raise BootstrapError(f"address {address} belongs to server {other}")

    async def _store_member(
        self, request: EnrolRequest, *, replace: bool
    ) -> tuple[dict[str, str] | None, list[str]]:
        """Return the member list for the new server's etcd, and the other members' endpoints.

        The member list is None if the new server does not become a store member.
        """
        url = self._peer_url(request)
        members = await self._admin.members()
        mine = next((each for each in members if url in each.peer_urls), None)
        if mine is not None and mine.name and not request.has_store_data:
            if not replace:
                raise BootstrapError(
                    f"{request.server} is a member of the store, but the member's data are gone "
                    "from this machine: clusterctl cluster token --replace"
                )
            await self._remove_replaced(mine)
            mine = None
        if (mine is None or mine.learner) and (wait := await self._pair.make_room(request.server)):
            raise Busy(f"no server can join yet: {wait.text}; see `{wait.next_command}`")
        others = [each for each in members if url not in each.peer_urls]
        if mine is None and len(others) < STORE_MEMBER_LIMIT:
            try:
                mine = await self._admin.add_learner(url)
            except TooManyLearners as error:
                raise Busy("another server is joining; try again") from error
            except MemberAway as error:
                raise Busy(await self._who_is_away()) from error
        self.joining.set()
        endpoints = list(etcd_member.endpoints_of(others, request.server, self._facts))
        if mine is None:
            return None, endpoints
        await etcd_member.use_all_networks(self._admin, for_joiner=True)
        others = [each for each in await self._admin.members() if url not in each.peer_urls]
        return etcd_member.initial_cluster(others), endpoints

    async def _remove_replaced(self, member: EtcdMember) -> None:
        if (wait := await self._pair.release(member.name)) is not None:
            raise Busy(f"{member.name} is not replaced yet: {wait.text}; see `{wait.next_command}`")
        if any(each.member_id == member.member_id for each in await self._admin.members()):
            await self._admin.remove(member.member_id)

    async def _who_is_away(self) -> str:
        """Explain why etcd cannot add a member now.

        Either another member is unreachable, or a member has only just reconnected.
        """
        away = [member.server for member in await self._store.members() if not member.reachable]
        if not away:
            return "a store member has only just reconnected; try again in a moment"
        return (
            f"no server can join while store member {', '.join(away)} does not answer: repair it, "
            f"or `clusterctl cluster leave {away[0]}`"
        )

    async def promote_learners(self) -> None:
        """Run forever, promoting learners to voting members once they have caught up."""
        while True:
            await self._notice_replaced()
            try:
                learners = [each for each in await self._admin.members() if each.learner]
                for learner in learners:
                    if learner.name and await self._pair.may_promote():
                        await self._admin.promote(learner.member_id)
                        log.info("store member %s was promoted to a voting member", learner.name)
                await etcd_member.use_all_networks(self._admin)
                if not learners:
                    self.joining.clear()
            except NotCaughtUp:
                pass  # tried again in a moment
            except StoreError as error:
                log.warning("etcd learners cannot be promoted to voting members now: %s", error)
            idle_s = PROMOTE_INTERVAL_S if self.joining.is_set() else 10.0
            try:
                async with asyncio.timeout(idle_s):
                    await self._wait_for_joiner(idle_s)
            except TimeoutError:
                continue

    async def _notice_replaced(self) -> None:
        """Check whether the store was replaced by a restored one.

        Without this check, the service would notice the replacement only when a server tries to
        join.
        """
        try:
            await self._store.get(self._keys.head)
        except StoreError:
            if getattr(self._store, "is_replaced", False):
                self.replaced.set()

    async def _wait_for_joiner(self, idle_s: float) -> None:
        if self.joining.is_set():
            await asyncio.sleep(idle_s)
        await self.joining.wait()


def _normal(address: str) -> str:
    return str(ipaddress.ip_address(address))
