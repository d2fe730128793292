"""Logins against real PAM and a real provider, and generated requests. All long."""

import asyncio
import os
import shutil
import sys
import time
from pathlib import Path
from typing import Any

import httpx2
import pytest

from clusterctl.access.accounts import NewToken, NewUser
from clusterctl.access.audit import read_audit
from clusterctl.access.roles import Role
from tests.clusterctl.web.api.fixtures import V1, World
from tests.support.api.given import PASSWORD, log_in, served, site_of
from tests.support.cli.fixtures import WALL
from tests.support.monitors.watch import closed_port
from tests.support.notices.given import receiver, secret

pytestmark = [pytest.mark.long, pytest.mark.timeout(400)]
SETUP = "packaging/tools/setup.sh long installs it"
RIGHT = "$5$test$sdsKSokzFuA1S/JRuHRnQB93gq8tpP8VKSb74g48an2"
SHADOW = {
    "ann": f"{RIGHT}:::::::",
    "expired": f"{RIGHT}::::::1:",
    "empty": ":::::::",
    "outsider": f"{RIGHT}:::::::",
    "member": f"{RIGHT}:::::::",
}
WITH_OWN_FILES = """#!/usr/bin/env -S unshare --mount --propagation private sh
for name in pam.d passwd shadow group nsswitch.conf; do
  mount --bind "${0%/*}/$name" /etc/$name || exit
done
exec "$REAL_PYTHON" "$@"
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root for a mount namespace")
async def test_pam_checks_password_and_account(world: World) -> None:
    """The process that asks PAM sees this test's users and rules, never the machine's."""
    file, patch = world.cluster.file, world.cluster.monkeypatch
    file(
        "pam.d/clusterctl",
        "auth required pam_unix.so nullok nodelay\naccount required pam_unix.so\n",
    )
    file("passwd", "".join(f"{name}:x:{7000 + n}:7000::/:\n" for n, name in enumerate(SHADOW)))
    file("shadow", "".join(f"{name}:{rest}\n" for name, rest in SHADOW.items()))
    file("group", "ops:x:7001:member\n")
    file("nsswitch.conf", "passwd: files\nshadow: files\ngroup: files\n")
    patch.setenv("REAL_PYTHON", sys.executable)
    patch.setattr(sys, "executable", file("python", WITH_OWN_FILES))
    (world.cluster.directory / "python").chmod(0o700)
    for name in ("ann", "expired", "empty"):
        await world.accounts.add_user(NewUser(name=name, login="pam"))
    client = await world.client(
        login={"pam": {}, "roles": [{"memberOf": "ops", "role": "operator"}]}
    )
    assert await log_in(client, "ann", "wrong") == 401
    assert [await log_in(client, name, "right") for name in SHADOW] == [200, 401, 401, 401, 200]
    assert (await client.post(f"{V1}/confirm", json={"password": "right"})).json()[
        "role"
    ] == "operator"
    rules = [{"memberOf": "ops", "role": "admin"}]
    elsewhere = await world.client(login={"pam": {"service": "another"}, "roles": rules})
    elsewhere.cookies = client.cookies
    assert (await elsewhere.get(f"{V1}/me")).status_code == 401


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
async def test_a_provider_logs_in_with_clocks_an_hour_apart(world: World) -> None:
    provider = pytest.importorskip("oidc_provider_mock", reason=SETUP)
    world.cluster.monkeypatch.setenv("AUTHLIB_INSECURE_TRANSPORT", "1")
    await world.accounts.add_user(NewUser(name="bob@x.test", role="admin", password=PASSWORD))
    browser = await world.stack.enter_async_context(httpx2.AsyncClient(timeout=30))
    with provider.run_server_in_thread(require_nonce=True) as server:
        issuer, place = (
            f"http://127.0.0.1:{server.server_port}",
            secret(world.cluster.directory, "s"),
        )
        oidc = {"issuer": issuer, "clientId": "clusterctl", "clientSecretFrom": place}
        login = {"oidc": oidc, "roles": [{"memberOf": "ops", "role": "operator"}]}
        for ahead_s, claims, status in (
            (3700, {}, 303),
            (0, {"groups": ["sales"]}, 401),
            (0, {"email_verified": False}, 401),
            (0, {"email": "bob@x.test"}, 401),
            (0, {"groups": None}, 401),
            (-3600, {}, 303),
        ):
            usual = {"email": "ann@x.test", "email_verified": True, "groups": ["ops"]}
            await browser.put(f"{issuer}/users/1", json=usual | claims)
            site = world.server("n1", time.time() - WALL + ahead_s)
            client, stranger = [await world.client(on=site, login=login) for _ in range(2)]
            there = (await client.get("/login/oidc?next=/groups")).headers["location"]
            back = (await browser.post(there, data={"sub": "1"})).headers["location"]
            await stranger.get("/login/oidc")
            assert (await stranger.get(back)).status_code == 401
            assert (answer := await client.get(back)).status_code == status, answer.text[-1200:]
            assert ("lacks the claim groups" in answer.text) is (claims == {"groups": None})
        assert answer.headers["location"] == "/groups"
        assert (await client.get(f"{V1}/me")).json()["role"] == "operator"
        await world.accounts.add_user(NewUser(name="ann@x.test", login="oidc", role="admin"))
        for subject, status in (("1", 303), ("2", 401), ("1", 303)):
            await browser.put(f"{issuer}/users/{subject}", json=usual)
            there = (await client.get("/login/oidc")).headers["location"]
            back = (await browser.post(there, data={"sub": subject})).headers["location"]
            assert (await client.get(back)).status_code == status
    server.server_close()
    world.let_pass(301)
    form = {"name": "t", "csrf": (await client.get(f"{V1}/me")).json()["csrf"]}
    assert "--print-url" in (await client.post("/settings/tokens", data=form)).text
    for role, is_enough in ((Role.VIEWER, False), (Role.ADMIN, True)):
        form["current_password"] = await site.sessions.new_link("root", role)
        assert ("cctl_t_" in (await client.post("/settings/tokens", data=form)).text) is is_enough
    assert (await client.get("/login/oidc")).status_code == 503


@pytest.mark.parametrize(("scheme", "is_proxied"), [("https", True), ("http", False)])
async def test_only_https_to_a_provider_goes_through_the_proxy(
    scheme: str, is_proxied: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    from clusterctl.access.oidc import Failure, Flow, OidcSpec

    heard = []

    async def proxy(reader: asyncio.StreamReader, _writer: object) -> None:
        heard.append(await reader.readline())

    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with closed_port() as nobody:
        issuer = f"{scheme}://127.0.0.1:{nobody}"
        spec = OidcSpec(issuer=issuer, client_id="us", client_secret_from={"file": "/s"})
        async with receiver(proxy) as port:
            for name in ("HTTP_PROXY", "HTTPS_PROXY"):
                monkeypatch.setenv(name, f"http://127.0.0.1:{port}")
            with pytest.raises(Failure):
                await Flow(spec, "s", "").begin(afresh=False)
    assert bool(heard) is is_proxied


def test_an_id_token_must_be_for_this_login() -> None:
    from joserfc import jwk, jwt

    from clusterctl.access.oidc import Flow, NotLoggedIn, OidcSpec, digest

    spec = OidcSpec(
        issuer="http://127.0.0.1",
        client_id="us",
        client_secret_from={"file": "/s"},
        name_claim="sub",
    )
    key, other = (jwk.ECKey.generate_key(parameters={"kid": "1"}) for _ in range(2))
    right = {"iss": spec.issuer, "aud": ["us"], "sub": "ann", "iat": WALL, "exp": WALL + 60}

    def identity(signer: Any = key, **claims: Any) -> Any:
        claims = right | {"nonce": digest("nonce", "s")} | claims
        token = jwt.encode({"alg": "ES256", "kid": "1"}, claims, signer)
        return Flow(spec, "s", "").identity(token, jwk.KeySet([key]), WALL)

    assert [identity(auth_time=WALL - age).is_fresh for age in (5, 900)] == [True, False]
    spec = spec.model_copy(update={"name_claim": "email"})
    with pytest.raises(NotLoggedIn, match="lacks the claim email_verified"):
        identity(email="ann@x.test")
    spec = spec.model_copy(update={"name_claim": "sub"})
    wrong = {
        "signer": other,
        "iss": "x",
        "aud": "x",
        "azp": "x",
        "nonce": "x",
        "exp": 1,
        "sub": "a:b",
    }
    for name, value in wrong.items():
        with pytest.raises(NotLoggedIn):
            identity(**{name: value})


async def test_generated_requests_get_no_server_error(world: World) -> None:
    program = shutil.which("schemathesis", path=Path(sys.executable).parent)
    if program is None:
        pytest.skip(f"needs schemathesis: {SETUP}")
    token = await world.accounts.create_token(NewToken(name="fuzzer", role="admin"))
    world.cluster.monkeypatch.setattr("clusterctl.access.limits.RateLimit.take", lambda *_: None)
    world.cluster.monkeypatch.setattr("clusterctl.actions.maintenance.pauses.ENDS_WITHIN_S", 0.01)
    site = site_of(world.cluster.state, timeout_s=2.0)
    options = (
        "--checks not_a_server_error,response_schema_conformance,content_type_conformance"
        " --phases examples,coverage,fuzzing --max-examples 25 --seed 1 --request-timeout 60"
        f" --suppress-health-check all --no-shrink --exclude-path {V1}/watch"
    )
    async with served(site, serve=["api"]) as url:
        words = ("run", f"{url}{V1}/openapi.json", "-H", f"Authorization: Bearer {token}")
        process = await asyncio.create_subprocess_exec(
            program, *words, *options.split(), cwd=world.cluster.directory
        )
        assert await process.wait() == 0
    assert {"add", "apply", "move"} <= {
        one.action for one in await read_audit(site.vault, "token:fuzzer")
    }
