"""Checks a transaction before it is sent, for the etcd and the memory adapter.

A broken rule is an error in the calling code. That is why it raises `ValueError`, not a
`StoreError`.
"""

from collections.abc import Mapping

from reconciler.ports.store import Delete, KeyValue, Put, Transaction

MAX_OPERATIONS = 128  # etcd's --max-txn-ops
MAX_REQUEST_BYTES = 1_500_000  # etcd's --max-request-bytes is 1.5 MiB, framing included


def check_transaction(transaction: Transaction) -> None:
    """Raise `ValueError` if etcd would refuse a transaction, or if retrying it would be unsafe."""
    operations = transaction.operations
    # If a compare fails, the same request reads all compared keys and the guard.
    read = {compare.key for compare in transaction.compares} | {transaction.guard or ""} - {""}
    if max(len(operations), len(transaction.compares), len(read)) > MAX_OPERATIONS:
        raise ValueError(f"the transaction has more than {MAX_OPERATIONS} operations or compares")
    puts = [operation for operation in operations if isinstance(operation, Put)]
    size = sum(len(put.key.encode()) + len(put.value) + 64 for put in puts)
    if size > MAX_REQUEST_BYTES:
        raise ValueError(f"the transaction has {size} bytes; the limit is {MAX_REQUEST_BYTES}")
    written = {put.key for put in puts}
    if len(written) != len(puts):
        raise ValueError("the transaction writes the same key twice")
    deletes = [operation for operation in operations if isinstance(operation, Delete)]
    for delete in deletes:
        if any(covers(delete, key) for key in written):
            raise ValueError(f"the transaction both writes and deletes keys under {delete.key}")
    if transaction.guard is not None:
        _check_guard(transaction, written | {d.key for d in deletes if not d.prefix})


def _check_guard(transaction: Transaction, written: set[str]) -> None:
    if guard_value(transaction) is None:
        raise ValueError(f"the transaction does not write its guard key {transaction.guard}")
    # Otherwise a late second attempt could pass its compares again, and overwrite a newer value.
    if not any(compare.key in written for compare in transaction.compares):
        raise ValueError(
            f"transaction {transaction.guard} writes no compared key, so it could apply twice"
        )


def guard_value(transaction: Transaction) -> bytes | None:
    """Return the value of the transaction's guard key, or None if it has no guard.

    Finding this value in the store shows that an earlier attempt of the same transaction succeeded.
    """
    for operation in transaction.operations:
        if isinstance(operation, Put) and operation.key == transaction.guard:
            return operation.value
    return None


def may_still_hold(transaction: Transaction, found: Mapping[str, KeyValue | None]) -> bool:
    """Return whether a concurrent attempt of a transaction could succeed after one has failed.

    A failed `mod_revision` comparison is final, because a key never gets an old revision again. But
    a key that must not exist may be deleted in the meantime.
    """
    failed = []
    for compare in transaction.compares:
        current = found.get(compare.key)
        if (current.mod_revision if current else 0) != compare.mod_revision:
            failed.append(compare)
    return all(compare.mod_revision == 0 for compare in failed)


def applies_only_once(transaction: Transaction) -> bool:
    """Return whether no attempt of a transaction can succeed after one has succeeded.

    One that only creates keys can, once they are deleted again.
    """
    written = {put.key for put in transaction.operations if isinstance(put, Put)}
    return any(one.mod_revision and one.key in written for one in transaction.compares)


def covers(delete: Delete, key: str) -> bool:
    return key.startswith(delete.key) if delete.prefix else key == delete.key
