"""Asks clamd to scan the EICAR test file, and to report the date of its signatures.

Settings: scan, max_age (seconds).
"""

import time

from reconciler.probe.protocols.connection import Connection, conversation
from reconciler.probe.result import Finding, Result, Settings

# Reversed, so that no scanner puts this file into quarantine.
_EICAR_REVERSED = rb"*H+H$!ELIF-TSET-SURIVITNA-DRADNATS-RACIE$}7)CC7)^P(45XZP\4[PA@%P!O5X"
TEST_FILE = bytes(reversed(_EICAR_REVERSED))


@conversation
async def check(server: Connection, settings: Settings) -> str:
    server.send(b"nIDSESSION\nnVERSION\n")
    version = await _reply(server)
    if not version.startswith("ClamAV"):
        raise ValueError(repr(version))
    server.goodbye = b"nEND\n"
    if settings["scan"]:
        server.send(b"nINSTREAM\n" + len(TEST_FILE).to_bytes(4) + TEST_FILE + bytes(4))
        verdict = await _reply(server)
        if not verdict.endswith("FOUND"):
            raise Finding(
                _result_of(verdict), f"the EICAR test file was not detected as a virus: {verdict}"
            )
    if settings["max_age"] and version.count("/") == 2:
        built = version.rpartition("/")[2]
        if time.time() - time.mktime(time.strptime(built)) > settings["max_age"]:
            raise Finding(Result.LAGGING, f"the signatures are from {built}; check freshclam")
    return version


async def _reply(server: Connection) -> str:
    """Return one line of clamd's reply, without the request number that precedes it."""
    return (await server.line()).lstrip("0123456789: ")


def _result_of(verdict: str) -> Result:
    if "writing to temporary file" in verdict:  # clamd has no codes
        return Result.FULL
    return Result.ERROR if verdict.endswith("ERROR") else Result.UNEXPECTED
