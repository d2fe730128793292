"""Calls the NULL procedure of an NFS server over TCP (RFC 5531). Settings: version."""

import os
import struct

from reconciler.probe.protocols.connection import Connection, conversation
from reconciler.probe.result import Finding, Result, Settings

_LAST_FRAGMENT = 0x80000000
_CALL, _REPLY, _RPC_VERSION, _NFS = 0, 1, 2, 100003


@conversation
async def check(server: Connection, settings: Settings) -> str:
    number, version = int.from_bytes(os.urandom(4)), settings["version"]
    # The zeros are procedure 0, and empty credentials and verifier.
    call = struct.pack("!5I20x", number, _CALL, _RPC_VERSION, _NFS, version)
    server.send((_LAST_FRAGMENT | len(call)).to_bytes(4) + call)
    reply = await server.exactly(int.from_bytes(await server.exactly(4)) & ~_LAST_FRAGMENT)
    answered, kind, rejected, _, verifier = struct.unpack_from("!5I", reply)
    if (answered, kind) != (number, _REPLY):
        raise ValueError("the server's message is not a reply to the RPC call")
    if rejected:
        raise Finding(Result.DENIED, "the server rejects calls without credentials")
    (status,) = struct.unpack_from("!I", reply, 20 + (verifier + 3) // 4 * 4)
    if status:
        reason = f"the server does not serve NFS version {version} (RPC status {status})"
        raise Finding(Result.UNEXPECTED, reason)
    return f"NFS version {version} answers"
