"""Reports which data a backup contains, and which data it omits."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from clusterctl.text.table import clean

if TYPE_CHECKING:
    from clusterctl.bootstrap.revival import Revival


def omitted_text(omitted: Sequence[str]) -> str:
    lines = [
        (
            "not included: events, sessions, tokens valid for a day or less, "
            "/etc/clusterctl/secrets, sync.env, the data of workloads"
        )
    ]
    if "keys" in omitted:
        lines.append("not included without --with-secrets: the cluster's keys, password hashes")
    if "accounts" in omitted:
        lines.append(
            "not included, because an older release saved this backup: users, tokens, audit, "
            "pauses, drains, sync state"
        )
    return "\n".join(lines)


def revival_lines(revival: "Revival") -> list[str]:
    lines = []
    if names := clean(", ".join(revival.accounts)):
        lines.append(f"accounts: {names}")
    if names := clean(", ".join(revival.without_password)):
        lines.append(f"accounts that need a new password: {names}")
    if names := clean(", ".join(revival.in_force)):
        lines.append(f"restrictions that are still in force: {names}")
    if names := clean(", ".join(revival.left_out)):
        lines.append(f"expired or left out: {names}")
    return lines


def revival_json(revival: "Revival") -> dict[str, Any]:
    return {
        "accounts": revival.accounts,
        "withoutPassword": revival.without_password,
        "inForce": revival.in_force,
        "leftOut": list(revival.left_out),
        "auditEntries": revival.audit_entries,
    }
