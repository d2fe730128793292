"""The end of a simulated day stands in for the expiry of leases."""

from unittest.mock import MagicMock, patch

from tests.system.ageing.cluster import DAY_S, Cluster


def test_a_day_ends_leases_without_keys_but_not_those_of_running_programs() -> None:
    granted, revoked = {0xA: 8 * 3600, 0xB: 83, 0xC: 2 * DAY_S}, []

    def etcdctl(*words: str) -> object:
        match words:
            case ("lease", "list"):
                return {"leases": [{"id": lease} for lease in granted]}
            case ("lease", "timetolive", lease):
                return {"granted-ttl": granted[int(lease, 16)]}
            case ("lease", "revoke", lease):
                revoked.append(int(lease, 16))
        return {"header": {"revision": 1}}

    cluster = Cluster(MagicMock(), MagicMock())
    with (
        patch.multiple(cluster, etcdctl=etcdctl, root=MagicMock()),
        patch("tests.system.ageing.cluster.replace_file"),
    ):
        cluster.end_day(1)
    assert revoked == [0xA]
