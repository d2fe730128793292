"""Logs in through an OpenID Connect provider: the code flow, with PKCE.

The state, nonce and verifier are all derived from one secret in the browser's cookie. So the server
stores nothing for an unfinished login.
"""

import asyncio
import base64
import hashlib
import hmac
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote_plus

import httpx2
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet

from clusterctl.access.accounts import NAME
from clusterctl.access.roles import NotLoggedIn
from clusterctl.access.sessions import CONFIRMED_S
from clusterctl.access.vault import CLOCK_SLACK_S, digest
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.secret_source import SecretUnavailable, read_secret
from reconciler.tls_trust import client_context
from specs.login import OidcSpec, protected_url

PROVIDER_S = 15.0
ANSWER_BYTES = 2**20
_ALGORITHMS = [f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)]


@dataclass(frozen=True, slots=True)
class Identity:
    """The identity in an ID token.

    `is_fresh` means that the provider has just authenticated the user. `groups_problem` says why
    the token has no groups, which matters only for a user without an account.
    """

    name: str
    subject: str
    groups: tuple[str, ...]
    is_fresh: bool
    groups_problem: str = ""


@dataclass(frozen=True, slots=True)
class Flow:
    """One OpenID Connect login. `back` is the URL to which the provider redirects the browser."""

    spec: OidcSpec
    secret: str
    back: str

    async def begin(self, *, afresh: bool) -> str:
        """Return the identity provider's login URL, to which the browser is redirected."""
        challenge = hashlib.sha256(digest("verifier", self.secret).encode()).digest()
        query = {
            "response_type": "code",
            "client_id": self.spec.client_id,
            "redirect_uri": self.back,
            "scope": " ".join(dict.fromkeys(("openid", *self.spec.scopes))),
            "state": digest("state", self.secret),
            "nonce": digest("nonce", self.secret),
            "code_challenge": base64.urlsafe_b64encode(challenge).decode().rstrip("="),
            "code_challenge_method": "S256",
            **({"prompt": "login", "max_age": "0"} if afresh else {}),
        }
        async with self._provider() as (_, found):
            url = httpx2.URL(protected_url(found["authorization_endpoint"]))
            return str(url.copy_merge_params(query))

    async def finish(self, state: str, code: str, wall: float) -> Identity:
        expected = digest("state", self.secret).encode()
        if not self.secret or not hmac.compare_digest(state.encode(), expected):
            raise NotLoggedIn("this login was not started in this browser; try again")
        if not code:
            raise NotLoggedIn("the identity provider has refused the login")
        form = {
            "grant_type": "authorization_code",
            "code": code,
            "redirect_uri": self.back,
            "code_verifier": digest("verifier", self.secret),
        }
        async with self._provider() as (client, found):
            secret = read_secret(self.spec.client_secret_from).strip()
            auth = (quote_plus(self.spec.client_id), quote_plus(secret))
            tokens = await _fetch(client, "POST", found["token_endpoint"], data=form, auth=auth)
            if "id_token" not in tokens:
                reason = str(tokens.get("error"))[:100]
                raise NotLoggedIn(f"the identity provider has refused the login: {reason}")
            keys = KeySet.import_key_set(await _fetch(client, "GET", found["jwks_uri"]))
            return self.identity(tokens["id_token"], keys, wall)

    def identity(self, id_token: str, keys: KeySet, wall: float) -> Identity:
        """Validate an ID token, and return the identity in it.

        A large clock skew is tolerated, because the nonce already proves that the token is fresh.
        """
        spec = self.spec
        rules = jwt.JWTClaimsRegistry(
            now=int(wall),
            leeway=int(CLOCK_SLACK_S),
            iss={"essential": True, "value": spec.issuer},
            aud={"essential": True, "value": spec.client_id},
            azp={"value": spec.client_id},
            nonce={"essential": True, "value": digest("nonce", self.secret)},
            sub={"essential": True},
            exp={"essential": True},
            iat={"essential": True},
        )
        try:
            claims = jwt.decode(id_token, keys, _ALGORITHMS).claims
            rules.validate(claims)
        except JoseError as error:
            raise NotLoggedIn(f"the provider's ID token is not valid: {error}") from None
        name, groups = claims.get(spec.name_claim), claims.get(spec.groups_claim)
        if not isinstance(name, str) or not NAME.fullmatch(name):
            raise NotLoggedIn(f"the provider's ID token has no name in the claim {spec.name_claim}")
        if spec.name_claim == "email" and "email_verified" not in claims:
            raise NotLoggedIn(
                "the provider's ID token lacks the claim email_verified; set nameClaim to a claim "
                "that users cannot choose"
            )
        if spec.name_claim == "email" and claims.get("email_verified") is not True:
            raise NotLoggedIn(f"the identity provider has not verified the address {name}")
        listed = groups if isinstance(groups, list) else [groups]
        is_fresh = claims["iat"] - claims.get("auth_time", 0) < CONFIRMED_S
        subject = digest(spec.issuer, claims["sub"])
        problem = (
            f"the provider's ID token lacks the claim {spec.groups_claim}, so no role can be "
            "assigned"
        )
        names = tuple(one for one in listed if isinstance(one, str))
        return Identity(name, subject, names, is_fresh, problem if groups is None else "")

    @asynccontextmanager
    async def _provider(self) -> AsyncIterator[tuple[httpx2.AsyncClient, Any]]:
        """Yield an HTTP client, and the provider's metadata."""
        issuer = self.spec.issuer
        try:
            trust = client_context(self.spec.ca_file)
            # Plain HTTP is for loopback, and must not reach a proxy of the environment.
            direct = {"http://": httpx2.AsyncHTTPTransport(verify=trust)}
            client = httpx2.AsyncClient(verify=trust, mounts=direct, timeout=PROVIDER_S)
            async with asyncio.timeout(PROVIDER_S), client:
                place = f"{issuer.rstrip('/')}/.well-known/openid-configuration"
                found = await _fetch(client, "GET", place)
                if found["issuer"] != issuer:
                    raise ValueError(f"the provider reports its issuer as {found['issuer']}")
                yield client, found
        except _BROKEN as error:
            text = f"the provider {issuer} cannot be used: {type(error).__name__} {error}"
            raise Failure(text, ExitCode.UNREACHABLE, "clusterctl console") from None


_BROKEN = (
    *(OSError, httpx2.HTTPError, httpx2.InvalidURL, SecretUnavailable, JoseError),
    *(ValueError, KeyError, TypeError, AttributeError),  # JSON of another shape
)


async def _fetch(client: httpx2.AsyncClient, method: str, url: str, **more: Any) -> Any:
    body = bytearray()
    async with client.stream(method, protected_url(url), **more) as answer:
        async for part in answer.aiter_bytes():
            body += part
            if len(body) > ANSWER_BYTES:
                raise ValueError("the provider's response is too long")
    return json.loads(body)
