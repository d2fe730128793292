"""A consent to make a file system is good once, and only for the owner of the group."""

import pytest

from reconciler.decide.records import Ownership, Release
from reconciler.loops.consents import StoreConsents
from reconciler.ports.disks import ConsentRefused, NoConsents
from reconciler.ports.store import CommitResult, Transaction
from tests.support.decide.build import KEYS, boot
from tests.support.loops.act_setup import World

EPOCH = 7


def _owned(world: World, server: str, epoch: int = EPOCH) -> None:
    record = Ownership(group="web", epoch=epoch, owner=server, boot_id=boot(server), nonce="x")
    world.put(KEYS.group("web"), record.to_bytes())


async def test_a_consent_is_used_up() -> None:
    world = World()
    _owned(world, "n1")
    consents = StoreConsents(world.agent("n1"))
    await consents.check("data", "web", EPOCH, "first")
    await consents.use("data", "web", EPOCH, "first")
    with pytest.raises(ConsentRefused, match="was used before, by n1"):
        await consents.check("data", "web", EPOCH, "first")
    with pytest.raises(ConsentRefused, match="was used before, by n1"):
        await consents.use("data", "web", EPOCH, "first")
    await consents.use("data", "web", EPOCH, "second")
    with pytest.raises(ConsentRefused, match="was used before"):
        await consents.use("data", "web", EPOCH, "first")
    await consents.use("other", "web", EPOCH, "first")


async def test_only_the_owner_at_this_epoch_uses_it() -> None:
    world = World()
    _owned(world, "n2")
    consents = StoreConsents(world.agent("n1"))
    with pytest.raises(ConsentRefused, match="no longer owns group"):
        await consents.use("data", "web", EPOCH, "first")
    _owned(world, "n1", EPOCH + 1)
    with pytest.raises(ConsentRefused, match="no longer owns group"):
        await consents.use("data", "web", EPOCH, "first")
    _owned(world, "n1")
    release = Release(group="web", epoch=EPOCH, server="n1", boot_id=boot("n1"))
    world.put(KEYS.release("web"), release.to_bytes())
    with pytest.raises(ConsentRefused, match="no longer owns group"):
        await consents.use("data", "web", EPOCH, "first")
    assert world.memory.get(KEYS.consent("data")) is None


@pytest.mark.parametrize("what", ["group", "release"])
async def test_what_it_rests_on_is_compared_where_it_is_written(
    what: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Between the check and the transaction, the group gets another owner, or is released."""
    world = World()
    _owned(world, "n1")
    agent = world.agent("n1")
    commit = agent.store.commit

    async def late(transaction: Transaction, *, timeout_s: float = 2.0) -> CommitResult:
        if what == "group":
            _owned(world, "n2", EPOCH + 1)
        else:
            release = Release(group="web", epoch=EPOCH, server="n1", boot_id=boot("n1"))
            world.put(KEYS.release("web"), release.to_bytes())
        return await commit(transaction, timeout_s=timeout_s)

    monkeypatch.setattr(agent.store, "commit", late)
    with pytest.raises(ConsentRefused, match="at the same time"):
        await StoreConsents(agent).use("data", "web", EPOCH, "first")
    assert world.memory.get(KEYS.consent("data")) is None


async def test_without_a_store_nothing_is_formatted() -> None:
    with pytest.raises(ConsentRefused):
        await NoConsents().use("data", "web", EPOCH, "first")


async def test_a_rename_does_not_renew_the_consent_for_a_disk() -> None:
    world = World()
    _owned(world, "n1")
    consents = StoreConsents(world.agent("n1"))
    await consents.use("data", "web", EPOCH, "first")  # as an older version recorded it
    await consents.spend("data", "web", EPOCH, "first", disk="/dev/a")
    with pytest.raises(ConsentRefused, match="for /dev/a before, by resource/data"):
        await consents.use("renamed", "web", EPOCH, "first", disk="/dev/a")
    await consents.use("renamed", "web", EPOCH, "second", disk="/dev/a")
    await consents.use("other", "web", EPOCH, "first", disk="/dev/b")
