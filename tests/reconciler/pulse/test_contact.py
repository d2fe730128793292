"""What runs on an isolated server continues only while the store confirms it.

Once frozen, it is thawed only after a new confirmation.
"""

from hypothesis import given
from hypothesis import strategies as st

from reconciler.pulse.contact import Contact, follow, may_thaw, must_freeze

WITHIN = 0.3
NEVER = float("-inf")


def lost(at: float, *, storeless: bool = False) -> Contact:
    """Return the contact of a server that was in contact until `at`."""
    contact = follow(Contact(), 0.0, True, storeless)
    return follow(contact, at, False, False)


def test_a_server_in_contact_freezes_nothing() -> None:
    contact = follow(Contact(), 0.0, True, False)
    assert not must_freeze(contact, 1e6, WITHIN, NEVER)


def test_it_freezes_when_no_confirmation_came_in_time() -> None:
    contact = lost(10.0)
    assert not must_freeze(contact, 10.2, WITHIN, 9.0)
    assert must_freeze(contact, 10.3, WITHIN, 9.0)


def test_it_goes_on_without_any_heartbeat_while_the_store_confirms_it() -> None:
    """A third member keeps the store reachable, but sends no heartbeats.

    Then it is cut off, too.
    """
    contact = lost(10.0)
    assert not any(must_freeze(contact, t / 10, WITHIN, t / 10 - 0.2) for t in range(100, 1000))
    assert must_freeze(contact, 100.0, WITHIN, 99.3)


def test_a_pause_of_its_own_neither_loses_contact_nor_makes_it() -> None:
    assert follow(Contact(since=1.0), 5.0, None, False) == Contact()
    assert follow(lost(2.0), 5.0, None, False) == lost(2.0)


def test_who_lost_contact_while_nobody_had_a_store_goes_on() -> None:
    """Nobody can have taken anything over, and nobody could confirm it afterwards."""
    assert not must_freeze(lost(10.0, storeless=True), 12.0, WITHIN, NEVER)


def test_only_a_confirmation_that_left_since_the_freeze_thaws() -> None:
    back = follow(lost(10.0), 12.0, True, False)
    assert not may_thaw(back, 12.1, WITHIN, 10.3, NEVER)
    assert not may_thaw(back, 12.1, WITHIN, 10.3, 10.3)
    assert may_thaw(back, 12.2, WITHIN, 10.3, 12.1)


def test_an_old_confirmation_thaws_only_who_was_in_contact_all_the_time_since() -> None:
    back = follow(lost(10.0), 12.0, True, False)
    assert may_thaw(back, 15.0, WITHIN, 10.3, 12.1)
    assert not may_thaw(back, 15.0, WITHIN, 10.3, 11.9)
    assert not may_thaw(lost(10.0), 15.0, WITHIN, 10.3, 12.1)


@given(
    st.lists(
        st.tuples(st.floats(0.01, 1.0), st.sampled_from([True, False, None]), st.booleans()),
        max_size=60,
    )
)
def test_what_runs_was_in_contact_or_confirmed_a_moment_ago(
    steps: list[tuple[float, bool | None, bool]],
) -> None:
    """A server that checks often enough never serves for longer than that beside a new owner."""
    contact, now, sign, confirmed_at, frozen_at = Contact(), 0.0, 0.0, NEVER, None
    for wait, linked, confirmed in steps:
        now += wait
        contact = follow(contact, now, linked, False)
        confirmed_at = now if confirmed else confirmed_at
        sign = max(sign, now if contact.since is not None else 0.0, confirmed_at)
        if frozen_at is not None and may_thaw(contact, now, WITHIN, frozen_at, confirmed_at):
            assert confirmed_at > frozen_at
            frozen_at = None
        if frozen_at is None and must_freeze(contact, now, WITHIN, confirmed_at):
            frozen_at = now
        if frozen_at is None and contact.lost_since is not None:
            assert now - max(sign, contact.lost_since) <= 2 * WITHIN
