"""The rows of the table: workloads as users get them."""

from tests.system.acceptance.rows.mirrored import MIRRORED
from tests.system.acceptance.rows.services import SERVICES

ROWS = {row.name: row for row in (*MIRRORED, *SERVICES)}
