"""What `make acceptance` runs."""

from tests.system.acceptance.columns import COLUMNS
from tests.system.acceptance.rows import LABS, MIRRORED, SERVICES
from tests.system.acceptance.scenario import UPGRADE, Scenario
from tests.system.acceptance.site_columns import SITE_COLUMNS

_MIRRORED = tuple(row.name for row in MIRRORED)
_SERVICES = tuple(row.name for row in SERVICES)

# Afterwards, what the old release stored must also survive a rename and a cold start.
ROLLING_UPGRADE = Scenario(
    UPGRADE, ("mariadb", "program", "ocf"), (UPGRADE, "rename", "power-loss")
)

# On default settings, with rows that have a floating address.
SITE = Scenario("site", ("postgres", "program"), tuple(SITE_COLUMNS))

TABLE = tuple(
    Scenario(name, tuple(row.name for row in rows), tuple(COLUMNS)) for name, rows in LABS.items()
)

# Without a history, because the fence drills already take a minute.
PAIR = Scenario(
    "pair",
    ("postgres",),
    ("crash", "standby-crash", "partition", "reboot"),
    servers=2,
    history=False,
)

# Without a history, to stay within four minutes.
ROLES = Scenario("roles", ("proxies", "stateful", "raw"), ("crash", "move", "pause"), history=False)

# The databases that replicate themselves.
REPLICATED = (
    Scenario("replication", ("paf", "pgsql"), ("move", "crash"), history=False),
    Scenario("stores", ("redis", "galera"), ("move", "crash"), history=False),
)

# Each recipe and each column at least once. Every row also meets a crash, as part of its history.
DEFAULT = (
    Scenario(
        "mirrored",
        _MIRRORED,
        ("rename", "rollback", "package-upgrade", "full-disk", "reboot", "power-loss"),
    ),
    Scenario("services", _SERVICES, ("crash", "package-upgrade", "pause", "move", "reboot")),
)

# Long tests that run in addition to regressions/. Each entry holds the arguments of one pytest
# process, such as "tests/system/faults/test_power.py" or "tests/reconciler/mirror -m long".
LONG_TESTS: tuple[str, ...] = (
    "tests/simulation -m long -k guards",
    "tests/simulation -m long -k 'history or ordinary_life or regressions or quiet'",
    (
        "tests/system/integration/test_service_sets.py"
        " tests/system/integration/test_disk_release.py -m long"
    ),
    (
        "tests/system/integration/test_share_release.py"
        " -k 'a_copy_that_stays or a_separate_mount_stays'"
    ),
    (
        "tests/reconciler/monitors/real/test_harmlessness.py"
        " tests/reconciler/monitors/real/test_database_files.py"
    ),
    "tests/reconciler/mirror/test_consent_lab.py",
    "tests/system/integration/test_first_server_lab.py",
    "tests/system/integration/test_recover_lab.py",
    "tests/system/integration/test_adopt_lab.py",
    "tests/system/integration/test_resource_recovery_lab.py",
    "tests/system/integration/test_extension_lab.py",
    "tests/system/guests/test_quick_migration.py",
    (
        "tests/system/integration/test_member_restart.py"
        " tests/reconciler/config_sync/test_real_store.py -m long"
    ),
    "tests/clusterctl/actions -m long -k stories",
    (
        "tests/clusterctl --ignore tests/clusterctl/web --ignore tests/clusterctl/actions"
        " --ignore tests/clusterctl/notices --ignore tests/clusterctl/forecast"
        " -m 'long and not integration' -k 'not random'"
    ),
    (
        "tests/clusterctl/web/configure tests/clusterctl/web/api/test_rest.py"
        " -m 'long and not integration' -k 'not browser'"
    ),
)
