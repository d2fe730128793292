"""A connection of Ansible into a lab's server, whose first process is `ansible_host`."""

import subprocess
from pathlib import Path

from ansible.plugins.connection import ConnectionBase  # type: ignore[import-not-found]

DOCUMENTATION = """
name: lab
short_description: Enters the namespaces of a process.
extends_documentation_fragment: [connection_pipelining]
"""
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LANG": "C.UTF-8"}


class Connection(ConnectionBase):  # type: ignore[misc]
    transport = "lab"
    has_pipelining = True

    def _connect(self) -> "Connection":
        return self

    def exec_command(
        self, cmd: str, in_data: bytes | None = None, **_: object
    ) -> tuple[int, bytes, bytes]:
        enter = ["nsenter", "--all", "--root", "--wd", "--target", self._play_context.remote_addr]
        done = subprocess.run(
            [*enter, "sh", "-c", cmd],
            input=in_data or b"",
            capture_output=True,
            env=ENVIRONMENT,
            timeout=300,
            check=False,
        )
        return done.returncode, done.stdout, done.stderr

    def put_file(self, in_path: str, out_path: str) -> None:
        status, _, error = self.exec_command(f"cat >'{out_path}'", Path(in_path).read_bytes())
        assert status == 0, error

    def fetch_file(self, in_path: str, out_path: str) -> None:
        Path(out_path).write_bytes(self.exec_command(f"cat '{in_path}'")[1])

    def close(self) -> None:
        pass
