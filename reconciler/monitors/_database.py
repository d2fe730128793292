"""Base classes of the database monitors."""

import re
from typing import Annotated, Any, ClassVar, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.monitors._network import Login, Tls
from reconciler.monitors._results import Line, ResultMonitor
from reconciler.plugin import Site
from specs.declaration import monitor_field
from specs.scalars import Duration, Port


def _table(text: str) -> str:
    if not re.fullmatch(r"([A-Za-z]\w{0,62}\.)?[A-Za-z]\w{0,62}", text, re.ASCII):
        raise ValueError(f"{text[:60]!r} is not TABLE or SCHEMA.TABLE of letters, digits and _")
    return text


class Levels(ResultMonitor):
    """Adds the fields that select whether a database probe only connects, reads, or writes."""

    level: Literal["connect", "read", "write"] = monitor_field(
        "connect: log in and query the state; read: also count the rows of `table`; write: write "
        "a value to `table`, which is created if it is missing, and read it back.",
        default="write",
    )
    table: Annotated[str, AfterValidator(_table)] = monitor_field(
        "Table reserved for the monitors. It has at most one row for each monitor and server.",
        default="clusterctl_monitor",
    )

    def steps(self) -> dict[str, Any]:
        return {"client": self.type, "level": self.level, "table": self.table}


class DatabaseMonitor(Levels, Tls, Login):
    """A monitor of a database that is reached over the network."""

    probe_name: ClassVar[str] = "client"

    port: Port = monitor_field("Port of the service.")
    user: Line = monitor_field("User that logs in.", example="monitor")
    database: Line = monitor_field("Name of the database.", example="shop")
    max_lag: Annotated[Duration, Field(ge=1)] | None = monitor_field(
        "Maximum replication lag. A larger lag, or stopped replication, gives the result "
        "`lagging`.",
        default=None,
        example="30s",
        default_text="not checked",
    )

    @model_validator(mode="after")
    def _one_way(self) -> Self:
        if getattr(self, "socket", None) and (self.addresses or self.tls == "required"):
            raise ValueError("addresses and tls cannot be set together with socket")
        return self

    def settings(self, site: Site) -> dict[str, Any]:
        own = {"port": self.port, "database": self.database, "max_lag": self.max_lag}
        return {**super().settings(site), **self.steps(), **own}
