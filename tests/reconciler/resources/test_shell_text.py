"""Which programs a script calls, as far as its text says so for certain."""

import pytest

from reconciler.resources._shell_text import programs_of


@pytest.mark.parametrize(
    ("body", "programs"),
    [
        ("exec /opt/app/bin/appctl start", ("/opt/app/bin/appctl",)),
        ("# a note\nset -eu\ncd /srv && A=1 appctl start || exit 1", ("appctl",)),
        ("appctl start; echo 'it is up; really'", ("appctl",)),
        ("true", ()),
        ("appctl start &", None),
        ("kill $(cat /run/x)", None),
        ("kill `cat /run/x`", None),
        ("appctl start > /dev/null", None),
        ("appctl status | grep up", None),
        ('"$APP" start', None),
        ("start() { appctl; }", None),
        ("echo 'over\ntwo lines'", None),
        ("[ -e /run/x ] || appctl start", None),
    ],
)
def test_programs_that_a_script_can_call(body: str, programs: tuple[str, ...] | None) -> None:
    assert programs_of(f"#!/bin/sh\n{body}\n") == programs


def test_other_languages_are_not_read() -> None:
    assert programs_of("#!/usr/bin/env python3\nappctl\n") is None
