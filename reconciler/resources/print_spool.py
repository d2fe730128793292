"""Print queues of a group, served by a dedicated CUPS instance."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated, ClassVar, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.decide.records.readiness import LackCode
from reconciler.plugin import Place, type_field
from reconciler.ports.driver import Permit
from reconciler.ports.host import Host, HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Sample
from reconciler.resources._checks import Line, OwnPath, require_unique
from reconciler.resources._daemon import TOOL_S, Daemon, final_line, run_tool
from specs.declaration import live_field, resource_field
from specs.document import Model
from specs.scalars import Cidr, Port

_FILES = """\
ServerRoot {state}/etc
ServerKeychain {state}/etc/ssl
RequestRoot {state}/spool
TempDir {state}/temporary
StateDir {run}
CacheDir {run}/cache
Printcap {run}/printcap
AccessLog {run}/access_log
PageLog {state}/page_log
ErrorLog stderr
SystemGroup root
SyncOnClose Yes
FileDevice Yes
"""
"""Template of the CUPS configuration for file locations.

The cache is discarded after each run, because after a crash its job list may be older than the
spool.
"""

_SERVER = """\
# Made from resource/{name}: change it there.
Listen {run}/cups.sock
{listen}
ServerName {name}
ServerAlias *
Browsing No
WebInterface No
IdleExitTimeout 0
LogLevel warn
MaxLogSize 1m
MaxJobs {jobs}
PreserveJobFiles No
DirtyCleanInterval 0
ErrorPolicy retry-job
JobRetryLimit 0
# By default, a job is cancelled when its printer has been off for three hours.
MaxJobTime 0
DefaultAuthType Basic
<Location />
  Order allow,deny
{allow}
</Location>
<Location /admin>
  AuthType Default
  Require user @SYSTEM
  Order allow,deny
</Location>
<Policy default>
  JobPrivateAccess default
  JobPrivateValues default
  SubscriptionPrivateAccess default
  SubscriptionPrivateValues default
  <Limit {for_all}>
    Order deny,allow
  </Limit>
  <Limit {for_owners}>
    Require user @OWNER @SYSTEM
    Order deny,allow
  </Limit>
  <Limit All>
    AuthType Default
    Require user @SYSTEM
    Order allow,deny
  </Limit>
</Policy>
"""
_COPYING_PPD = """\
*PPD-Adobe: "4.3"
*LanguageVersion: English
*LanguageEncoding: ISOLatin1
*ModelName: "File"
*NickName: "File"
*cupsFilter: "*/* 0 gziptoany"
"""
"""A printer description (PPD) whose filter copies a job unchanged.

It is for printers that are files. CUPS has no backend for files, and would discard their jobs
without a filter.
"""

_FOR_ALL = (
    "Create-Job Print-Job Validate-Job Get-Jobs Get-Job-Attributes Get-Printer-Attributes "
    "CUPS-Get-Printers CUPS-Get-Classes CUPS-Get-Default CUPS-Get-PPD Create-Job-Subscriptions "
    "Create-Printer-Subscriptions"
)
_FOR_OWNERS = (
    "Send-Document Close-Job Cancel-Job Cancel-My-Jobs Hold-Job Release-Job Set-Job-Attributes "
    "Get-Notifications Renew-Subscription Cancel-Subscription"
)


def _device(text: str) -> str:
    if not re.fullmatch(r"[a-z][a-z0-9+.-]*:/\S*", text):
        raise ValueError("write a URI such as ipp://192.0.2.9/ipp/print or socket://192.0.2.9")
    if re.match(r"[^/]*//[^/]*@", text):
        raise ValueError("must not hold a login: add such a printer with lpadmin instead")
    return text


Word = Annotated[str, Field(pattern=r"^[A-Za-z0-9_.,:/+-]{1,255}$")]


class Printer(Model):
    """One print queue."""

    name: str = live_field(
        "Name that clients print to.",
        example="invoices",
        pattern=r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,126}$",
    )
    device: Annotated[Line, AfterValidator(_device)] = live_field(
        "URI of the printer. With file:///PATH each job replaces that file.",
        example="socket://10.77.2.60",
    )
    model: Word | None = live_field(
        "Driver as `lpinfo -m` lists it. With everywhere, the printer must be on when it is added.",
        default=None,
        example="everywhere",
        default_text="none: jobs reach the printer as clients send them",
    )
    ppd: OwnPath | None = live_field(
        "PPD file to use instead of a model.", default=None, example="/usr/share/ppd/laser.ppd"
    )
    description: Line = live_field("Description shown by clients.", default="", example="Invoices")
    location: Line = live_field("Location of the printer.", default="", example="Room 12")
    options: dict[Word, Word] = live_field(
        "Options as for `lpadmin -o`.", default_factory=dict, example={"media-default": "a4"}
    )

    @model_validator(mode="after")
    def _one_driver(self) -> Self:
        if self.model and self.ppd:
            raise ValueError("give either model or ppd")
        return self

    def driver(self, run: str) -> list[str]:
        """Return the lpadmin arguments that select this printer's driver."""
        if self.ppd or (self.model is None and self.device.startswith("file:")):
            return ["-P", self.ppd or f"{run}/file.ppd"]
        return ["-m", self.model or "raw"]

    def arguments(self, run: str, before: "Printer | None") -> list[str]:
        """Return the lpadmin arguments that change the printer from `before` to these settings."""
        words = ["-p", self.name, "-v", self.device, "-D", self.description, "-L", self.location]
        if before is None or before.driver(run) != self.driver(run):
            words += self.driver(run)
        for name in before.options if before else ():
            words += ["-R", name] if name not in self.options else []
        for name, value in self.options.items():
            words += ["-o", f"{name}={value}"]
        return words if before else [*words, "-E"]


class PrintSpool(Daemon):
    """Print queues, served on the group's addresses by a cupsd that belongs to the group.

    A job is saved in `stateDirectory` before its client gets the job number, so queued jobs survive
    a failover. A job that was being printed starts again. Printers can be changed without a
    restart; removing one cancels its jobs. A paused printer stays paused, and a manually added
    printer is kept.

    The tools of CUPS take `-h /run/clusterctl-daemons/NAME/cups.sock`. Only root on the group's
    server may administer it.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: office-queues}
    spec:
      group: office
      type: print-spool
      listen: [10.77.2.10]
      stateDirectory: /var/lib/office/cups
      printers:
        - {name: invoices, device: "socket://10.77.2.60"}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("spool",)
    programs: ClassVar[tuple[str, ...]] = ("cupsd", "lpadmin", "lpstat")

    type: Literal["print-spool"] = type_field("print-spool", aliases, impact="resource")
    port: Port = resource_field("TCP port that cupsd listens on.", default=631)
    printers: Annotated[tuple[Printer, ...], Field(min_length=1, max_length=200)] = live_field(
        "The print queues.", example=[{"name": "invoices", "device": "socket://10.77.2.60"}]
    )
    allow: tuple[Cidr, ...] = resource_field(
        "Networks whose clients may print.",
        default=(),
        example=["10.0.0.0/8"],
        default_text="the networks that the server is in",
    )
    max_jobs: int = resource_field(
        "Maximum number of queued jobs. Further jobs are refused.", default=500, ge=1, le=100_000
    )

    @model_validator(mode="after")
    def _distinct_printers(self) -> Self:
        require_unique((printer.name for printer in self.printers), "printer")
        return self

    async def readiness(self, place: Place) -> StartCheck:
        files = (Need(LackCode.FILE, one.ppd, compared=True) for one in self.printers if one.ppd)
        return await super().readiness(place) + await place.look_for(*files)

    def _command(self, run: str) -> tuple[str, ...]:
        return ("cupsd", "-f", "-c", f"{run}/cupsd.conf", "-s", f"{run}/cups-files.conf")

    def _files(self, run: str, name: str) -> Mapping[str, str]:
        allowed = [_bracketed(network) for network in self.allow] or ["@LOCAL"]
        server = _SERVER.format(
            name=name,
            run=run,
            listen="\n".join(f"Listen {_bracketed(one)}:{self.port}" for one in self.listen),
            allow="\n".join(f"  Allow {network}" for network in allowed),
            jobs=self.max_jobs,
            for_all=_FOR_ALL,
            for_owners=_FOR_OWNERS,
        )
        files = _FILES.format(state=self.state_directory, run=run)
        return {"cupsd.conf": server, "cups-files.conf": files, "file.ppd": _COPYING_PPD}

    async def _set_up(self, place: Place, run: str, permit: Permit) -> None:  # noqa: ARG002
        daemons, spool = place.host.daemons, f"{self.state_directory}/spool"
        permit.check()
        await daemons.make_directory(f"{self.state_directory}/etc", 0o755)
        permit.check()
        await daemons.make_directory(f"{self.state_directory}/temporary", 0o1770, group="lp")
        permit.check()
        await daemons.make_directory(spool, 0o710, group="lp")
        # cupsd flushes neither documents nor renames. The file system does so with these flags.
        for flags in ("+SD", "+S"):
            permit.check()
            with suppress(HostError):
                await run_tool(
                    place.host, "", "chattr", flags, spool, f"{self.state_directory}/etc"
                )
                return
        place.events.emit("spool_not_synchronous", resource=place.name, directory=spool)

    async def _configure(
        self,
        place: Place,
        run: str,
        permit: Permit,
        *,
        is_new: bool,  # noqa: ARG002 - lpadmin works the same
    ) -> None:
        host, admin = place.host, ("lpadmin", "-h", f"{run}/cups.sock")
        _, output = await host.daemons.run(("lpstat", *admin[1:], "-v"), TOOL_S)
        devices, before = _devices(output), await self._remembered(place)
        wanted = {one.name.lower(): json.dumps(one.to_json()) for one in self.printers}
        await self._remember(place, {**dict.fromkeys(wanted, "{}"), **before})
        for printer in self.printers:
            name = printer.name.lower()
            if before.get(name) == wanted[name] and _has(devices, printer):
                continue
            old = json.loads(before.get(name, "{}")) if name in devices else {}
            words = printer.arguments(run, Printer.model_construct(**old) if old else None)
            permit.check()
            await run_tool(host, f"printer {printer.name} is refused", *admin, *words)
        for name in sorted((before.keys() & devices.keys()) - wanted.keys()):
            permit.check()
            await run_tool(host, f"printer {name} cannot be removed", *admin, "-x", name)
        await self._remember(place, wanted)

    async def _ask(self, host: Host, name: str, timeout_s: float) -> Sample:
        command = ("lpstat", "-h", f"{host.daemons.directory(name)}/cups.sock", "-v", "-p", "-a")
        _, output = await host.daemons.run(command, timeout_s)
        devices = _devices(output)
        if not devices:
            return Sample(False, f"cupsd lists no printer: {final_line(output)}")
        if wrong := [printer.name for printer in self.printers if not _has(devices, printer)]:
            return Sample(
                False, f"printers that were removed or given another device: {', '.join(wrong)}"
            )
        if not await host.network.accepts(self.listen[0], self.port, timeout_s):
            return Sample(False, f"cupsd accepts no connection on {self.listen[0]}")
        resting = re.findall(r"^(?:printer )?(\S+) (?:disabled|not accepting)", output, re.M)
        if resting:
            names = ", ".join(dict.fromkeys(resting))
            return Sample(True, f"printers that are paused or refuse jobs: {names}", warning=True)
        return Sample(True, f"cupsd serves on {self.listen[0]}")


def _devices(output: str) -> dict[str, str]:
    """Return the device of each printer that `lpstat -v` lists."""
    found = re.findall(r"^device for (\S+): (\S+)$", output, re.M)
    return {name.lower(): device for name, device in found}


def _has(devices: Mapping[str, str], printer: Printer) -> bool:
    shown = (printer.device, printer.device.removeprefix("file:"))
    return devices.get(printer.name.lower()) in shown


def _bracketed(text: str) -> str:
    """Format an address or a network for cupsd.conf."""
    address, slash, length = text.partition("/")
    return f"[{address}]{slash}{length}" if ":" in address else text
