"""Checks that an ODBC data source answers queries."""

from typing import Annotated, ClassVar, Literal

from pydantic import Field

from reconciler.monitors._database import Levels
from reconciler.monitors._network import login_retry_field, password_field, secret_setting
from reconciler.monitors._results import Line, misconfigured
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from reconciler.secret_source import SecretSource, SecretUnavailable
from specs.declaration import monitor_field
from specs.program import Argument, VariableName
from specs.scalars import Duration


class Odbc(Levels):
    """Connects to a data source of unixODBC, and writes a row and reads it back.

    It needs `clusterctl[odbc]` and the source's ODBC driver. Address and TLS are set in `odbc.ini`.
    ODBC drivers tell fewer failures apart, so prefer a database's own monitor type.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: db-writes}
    spec:
      type: odbc
      target: resource/db-server
      dataSource: shop
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("odbcw",)

    type: Literal["odbc"] = type_field("odbc", aliases, impact="monitor")
    data_source: Line = monitor_field("Name of the data source (DSN).", example="shop")
    user: Line | None = monitor_field(
        "User that logs in.",
        default=None,
        example="monitor",
        default_text="the data source's setting",
    )
    password: SecretSource | None = password_field()
    login_retry: Annotated[Duration, Field(ge=1)] = login_retry_field()
    env: dict[VariableName, Argument] = monitor_field(
        "Environment variables for the driver. Nothing is inherited from the agent.",
        default_factory=dict,
        repr=False,
        example={"ODBCINI": "/srv/shop/odbc.ini"},
    )

    async def sample(self, site: Site) -> Sample:
        try:
            password = secret_setting(self.password)
        except SecretUnavailable as error:
            return misconfigured(str(error))
        settings = {
            **self.steps(),
            "source": self.data_source,
            "user": self.user,
            "password": password,
            "login_retry": self.login_retry,
            "environment": self.env,
            "row": f"{site.name}.{site.server}",
        }
        return await self.probe(site, "client", settings)
