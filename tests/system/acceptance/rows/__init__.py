"""The rows of the table: workloads as users get them."""

from itertools import chain

from tests.system.acceptance.rows.instances import INSTANCES
from tests.system.acceptance.rows.mirrored import MIRRORED
from tests.system.acceptance.rows.replication import REPLICATION
from tests.system.acceptance.rows.services import SERVICES
from tests.system.acceptance.rows.stores import STORES

LABS = {
    "stores": STORES,
    "replication": REPLICATION,
    "mirrored": MIRRORED,
    "services": SERVICES,
    "instances": INSTANCES,
}
"""The rows that share a lab in the whole table. The longest labs start first."""
ROWS = {row.name: row for row in chain(*LABS.values())}
