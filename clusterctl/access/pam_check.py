"""A helper program that checks one password through PAM.

It reads `[service, user, password]` as JSON. It prints the user's groups, or null if PAM refuses.
"""

import grp
import json
import os
import pwd
import sys
from contextlib import suppress
from pathlib import Path

import pam


def main() -> None:
    service, user, password = json.load(sys.stdin)
    groups: list[str] | None = None
    if not _has_no_password(user) and pam.authenticate(user, password, service, resetcreds=False):
        groups = []
        with suppress(KeyError):  # PAM may know users that the system does not
            for number in os.getgrouplist(user, pwd.getpwnam(user).pw_gid):
                with suppress(KeyError):
                    groups.append(grp.getgrgid(number).gr_name)
    print(json.dumps(groups))


def _has_no_password(user: str) -> bool:
    """Return whether `nullok`, which Debian sets, would let this user in with any password."""
    with suppress(OSError):
        return f"\n{user}::" in "\n" + Path("/etc/shadow").read_text(errors="replace")
    return False


if __name__ == "__main__":
    main()
