"""Starts etcd so that only members can connect to its peer port, whatever the etcd release.

    python -m clusterctl.bootstrap.launcher etcd --config-file /etc/clusterctl/etcd.yaml

Before 3.5.15, etcd offers that restriction only as a command-line flag, and it ignores all flags
when it is given a configuration file. For those releases, this launcher converts the file into
flags.

For other releases, or if the conversion fails, the command is run unchanged. An unrestricted peer
port, which `doctor` reports, is better than a member that does not start. The launcher replaces
itself with etcd. It uses only the standard library.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

MODULE = "clusterctl.bootstrap.launcher"
CONFIG_VARIABLE = "CLUSTERCTL_ETCD_CONFIG"
"""Environment variable that names etcd's config file when its command line does not."""
KEY_SINCE = (3, 5, 15)
ASK_S = 10.0

# Only keys whose flag has the same name and meaning. A key that etcd ignores in a file must not
# take effect as a flag, and durations are written differently in the two.
PLAIN_KEYS = frozenset(
    {
        "advertise-client-urls",
        "auto-compaction-mode",
        "auto-compaction-retention",
        "cipher-suites",
        "data-dir",
        "election-timeout",
        "enable-grpc-gateway",
        "enable-pprof",
        "heartbeat-interval",
        "initial-advertise-peer-urls",
        "initial-cluster",
        "initial-cluster-state",
        "initial-cluster-token",
        "listen-client-urls",
        "listen-metrics-urls",
        "listen-peer-urls",
        "log-level",
        "log-outputs",
        "logger",
        "max-request-bytes",
        "max-snapshots",
        "max-txn-ops",
        "max-wals",
        "metrics",
        "name",
        "pre-vote",
        "quota-backend-bytes",
        "snapshot-count",
        "wal-dir",
    }
)
TLS_KEYS = ("cert-file", "key-file", "trusted-ca-file", "client-cert-auth")
SECTIONS = {
    "client-transport-security": {key: key for key in TLS_KEYS},
    "peer-transport-security": {
        **{key: f"peer-{key}" for key in TLS_KEYS},
        "allowed-hostname": "peer-cert-allowed-hostname",
    },
}


def flags(config: Mapping[str, Any]) -> Iterator[str]:
    """Yield the etcd flags that are equivalent to etcd.yaml.

    Raises `ValueError` if a setting has no known flag.
    """
    # As a flag, the gateway is on by default.
    for key, value in {"enable-grpc-gateway": False, **config}.items():
        if key in SECTIONS:
            yield from (_flag(SECTIONS[key].get(k), k, v) for k, v in value.items())
        else:
            yield _flag(key if key in PLAIN_KEYS else None, key, value)


def _flag(name: str | None, key: str, value: object) -> str:
    values = value if isinstance(value, list) else [value]
    # Older releases take one name, so a list of them would match no member.
    is_too_many = key == "allowed-hostname" and len(values) > 1
    if name is None or is_too_many or not values or not all(_is_scalar(each) for each in values):
        raise ValueError(f"no etcd flag is known for the setting {key!r} with this value")
    return f"--{name}={','.join(v if isinstance(v, str) else json.dumps(v) for v in values)}"


def _is_scalar(value: object) -> bool:
    return isinstance(value, str | int) and value != ""


def version(command: Sequence[str]) -> tuple[int, ...]:
    """Return etcd's version. etcd validates the flags in `command`, but starts no member.

    Raises `ValueError`, `OSError` and `subprocess.TimeoutExpired`.
    """
    done = subprocess.run(
        [*command, "--version"], capture_output=True, text=True, timeout=ASK_S, check=False
    )
    found = re.search(r"etcd Version: (\d+)\.(\d+)\.(\d+)", done.stdout)
    if done.returncode or not found:
        raise ValueError(done.stderr.partition("\n")[0] or "etcd reports no version")
    return tuple(int(number) for number in found.groups())


def _start_with_flags(program: str, path: str) -> None:
    """Exec etcd with its configuration as flags. Return if this release does not need that."""
    if version([program]) >= KEY_SINCE:
        return
    config = json.loads(Path(path).read_text(encoding="utf-8"))
    if not config["peer-transport-security"].get("allowed-hostname"):
        return
    command = [program, *flags(config)]
    version(command)
    # With a config file, etcd ignores its environment variables. With flags, it obeys them or
    # refuses to start.
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("ETCD_") or name == "ETCD_UNSUPPORTED_ARCH"
    }
    os.execvpe(program, command, {**environment, CONFIG_VARIABLE: path})  # noqa: S606


def main(command: Sequence[str]) -> str:
    """Exec etcd. Return an error message only if that fails."""
    match command:
        case []:
            return f"usage: python -m {MODULE} etcd --config-file FILE"
        case [program, "--config-file", path]:
            try:
                _start_with_flags(program, path)
            except Exception as error:  # noqa: BLE001 - nothing here may cost the store a member
                text = (
                    f"{path} could not be converted to command-line flags, so etcd's peer port may "
                    "be unrestricted"
                )
                with suppress(OSError):  # a full disk under the log
                    os.write(2, f"clusterctl: {text}: {error}\n".encode(errors="replace"))
    try:
        os.execvp(command[0], list(command))  # noqa: S606
    except OSError as error:
        return f"clusterctl: {command[0]} cannot be run: {error.strerror}"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
