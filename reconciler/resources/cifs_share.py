"""Shares a group's folders with Windows and other SMB clients, using a dedicated Samba."""

import ipaddress
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated, ClassVar, Literal, Self
from unicodedata import category

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from reconciler.decide.records.readiness import LackCode
from reconciler.plugin import Place, type_field
from reconciler.ports.driver import Permit, ResourceError
from reconciler.ports.host import Host, HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Sample
from reconciler.resources._checks import Line, OwnPath, check_secrets, read_secret, require_unique
from reconciler.resources._daemon import TOOL_S, Daemon, final_line, run_tool
from reconciler.secret_source import SecretSource
from specs.declaration import live_field, resource_field
from specs.document import Model
from specs.resource import Use
from specs.scalars import Port

CLOSE_S = 2.0
_OWN_SETTINGS = re.compile(
    r"interfaces|bindinterfacesonly|smbports|netbiosname|config(file|backend)|path|directory"
    r"|(private|state|cache|lock|pid|ncalrpc)dir(ectory)?"
)
_COMPLAINT = re.compile(r"^.*(Unknown parameter|invalid|not boolean|in service section).*$", re.M)
_DENIED = ("NT_STATUS_ACCESS_DENIED", "NT_STATUS_LOGON_FAILURE")


def _whole_line(text: str) -> str:
    if text.rstrip().endswith("\\"):
        raise ValueError("must not end with a backslash: Samba would join it with the next line")
    return text


def _literal(text: str) -> str:
    if found := re.search(r"%[A-Za-z$(]|  ", text):
        raise ValueError(f"must not contain {found[0]!r}, which Samba would replace")
    return _whole_line(text)


def _share_name(text: str) -> str:
    letters = "".join(char for char in text if not category(char).startswith("M"))  # no accents
    if not re.fullmatch(r"\w+(( & |[ \u3000.&-])\w+)*\$?", letters) or len(text) > 80:
        raise ValueError("write up to 80 letters and digits, with single spaces, dots or hyphens")
    if text.lower() in ("global", "globals", "homes", "printers", "ipc$"):
        raise ValueError(f"{text!r} has a special meaning for Samba")
    return text


def _setting(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z][\w :*.-]*", text):
        raise ValueError(f"{text[:60]!r} is not the name of a setting of smb.conf")
    if _OWN_SETTINGS.fullmatch(text.lower().replace(" ", "")):
        raise ValueError(f"{text!r} is set by the cluster")
    return text


def _yes_or_no(value: object) -> object:
    return ("yes" if value else "no") if isinstance(value, bool) else value


Settings = dict[
    Annotated[str, AfterValidator(_setting)],
    Annotated[Line, BeforeValidator(_yes_or_no), AfterValidator(_whole_line)],
]
Account = Annotated[str, Field(pattern=r"^[A-Za-z0-9_][A-Za-z0-9_.-]{0,31}$")]
NetbiosName = Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9_-]{0,14}$")]


class Share(Model):
    """One shared folder."""

    name: Annotated[str, AfterValidator(_share_name)] = live_field(
        "Share name that clients use. A name that ends with $ is hidden from listings.",
        example="documents",
    )
    path: Annotated[OwnPath, AfterValidator(_literal)] = live_field(
        "Folder on the group's disk. It is created if it is missing.",
        example="/var/lib/office/documents",
    )
    owner: Account | None = live_field(
        "User who owns the folder when it is created.",
        default=None,
        example="anna",
        default_text="root",
    )
    comment: Annotated[Line, AfterValidator(_literal)] = live_field(
        "Description of the share, shown by clients.", default="", example="Letters and offers"
    )
    read_only: bool = live_field("Whether clients may only read.", default=False)
    guests: bool = live_field("Whether clients may connect without a password.", default=False)
    valid_users: tuple[Annotated[str, Field(pattern=r"^@?\w([\w .\\-]*\w)?$")], ...] = live_field(
        "Users and @groups that may connect.",
        default=(),
        example=["anna", "@sales"],
        default_text="all users",
    )
    max_connections: int = live_field(
        "Maximum number of simultaneous clients; 0 means no limit.", default=0, ge=0
    )
    settings: Settings = live_field(
        "Additional lines for the share's section of smb.conf.",
        default_factory=dict,
        example={"create mask": "0660"},
    )

    def section(self) -> str:
        """Return the share's section of smb.conf."""
        own = {
            "path": self.path,
            "comment": self.comment,
            "read only": self.read_only,
            "guest ok": self.guests,
            "max connections": self.max_connections,
        }
        if self.valid_users:  # an empty line would lift a limit of the global section
            own["valid users"] = " ".join(f'"{user}"' for user in self.valid_users)
        return _section(self.name, {**own, **self.settings})


class CifsShare(Daemon):
    """SMB shares, served on the group's addresses by an smbd that belongs to the group.

    Accounts, the server's identity, share permissions and registry shares are in `stateDirectory`,
    so clients find the same server after a failover. They reconnect, and open their files again.
    Shares and users change without a restart. The stop closes all shares, also those in use.

    Samba's tools take `/run/clusterctl-daemons/NAME/smb.conf` as their configuration. The smbd of
    the system must be off, or bound to other addresses.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: office-shares}
    spec:
      group: office
      type: cifs-share
      listen: [10.77.2.10]
      stateDirectory: /var/lib/office/samba
      shares:
        - {name: public, path: /var/lib/office/public, owner: nobody, guests: true}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("cifs",)
    programs: ClassVar[tuple[str, ...]] = ("smbd", "smbcontrol", "smbpasswd", "testparm")

    type: Literal["cifs-share"] = type_field("cifs-share", aliases, impact="resource")
    port: Port = resource_field("TCP port that smbd listens on.", default=445)
    shares: Annotated[tuple[Share, ...], Field(min_length=1, max_length=200)] = live_field(
        "The shared folders. Changing or removing a share disconnects its clients.",
        example=[{"name": "documents", "path": "/var/lib/office/documents"}],
    )
    users: Annotated[dict[Account, SecretSource], Field(max_length=50)] = live_field(
        "System users that get a Samba account, each with the source of its password. Passwords "
        "are read at each start and each change. Accounts created with smbpasswd are left "
        "unchanged.",
        default_factory=dict,
        example={"anna": {"file": "/etc/clusterctl/secrets/anna"}},
    )
    server_name: NetbiosName | None = resource_field(
        "Name under which the SMB server identifies itself.",
        default=None,
        example="OFFICE",
        default_text="the first 15 characters of the resource's name",
    )
    workgroup: NetbiosName = resource_field("Workgroup of the SMB server.", default="WORKGROUP")
    sync_writes: bool = live_field(
        "Whether each write is on the disk before it is acknowledged. Without it, a crash loses "
        "what clients have not flushed.",
        default=True,
    )
    settings: Settings = live_field(
        "Additional lines for the global section of smb.conf.",
        default_factory=dict,
        example={"server smb encrypt": "required"},
    )

    @model_validator(mode="after")
    def _distinct_shares(self) -> Self:
        require_unique((share.name for share in self.shares), "share")
        return self

    def data_directories(self) -> tuple[Use, ...]:
        numbered = enumerate(self.shares)
        written = (Use("shares", s.path, below=(n, "path")) for n, s in numbered if not s.read_only)
        return (*super().data_directories(), *written)

    async def readiness(self, place: Place) -> StartCheck:
        users = {*self.users, *(share.owner for share in self.shares if share.owner)}
        found = await super().readiness(place) + check_secrets(self.users.values())
        return found + await place.look_for(*(Need(LackCode.USER, name) for name in sorted(users)))

    def _command(self, run: str) -> tuple[str, ...]:
        options = ("--foreground", "--no-process-group", "--debug-stdout")
        return ("smbd", *options, f"--configfile={run}/smb.conf")

    def _files(self, run: str, name: str) -> Mapping[str, str]:
        settings = {
            "netbios name": self.server_name or name[:15],
            "workgroup": self.workgroup,
            "interfaces": " ".join(str(ipaddress.ip_network(one)) for one in self.listen),
            "bind interfaces only": True,
            "smb ports": self.port,
            "private dir": f"{self.state_directory}/private",
            "state directory": self.state_directory,
            # Locks and open files do not survive a failover.
            **dict.fromkeys(("lock directory", "cache directory", "pid directory"), run),
            "ncalrpc dir": f"{run}/rpc",
            "log file": f"{run}/log",
            "max log size": 1024,
            "registry shares": True,
            "usershare max shares": 0,
            "map to guest": "bad user" if any(share.guests for share in self.shares) else "never",
            "sync always": self.sync_writes,
            "disable netbios": True,
            "multicast dns register": False,
            "load printers": False,
            "disable spoolss": True,
            **self.settings,
        }
        sections = (_section("global", settings), *(share.section() for share in self.shares))
        return {"smb.conf": f"# Made from resource/{name}: change it there.\n" + "".join(sections)}

    async def _set_up(self, place: Place, run: str, permit: Permit) -> None:
        daemons = place.host.daemons
        permit.check()
        await daemons.make_directory(f"{self.state_directory}/private", 0o700)
        for share in self.shares:
            permit.check()
            await daemons.make_directory(share.path, 0o755, share.owner)
        if self.settings or any(share.settings for share in self.shares):
            # smbd ignores unknown settings, and a misspelled one may have been an access
            # restriction.
            await daemons.write(f"{run}/checked.conf", self._files(run, place.name)["smb.conf"])
            code, output = await daemons.run(("testparm", "-s", f"{run}/checked.conf"), TOOL_S)
            complaint = _COMPLAINT.search(output.partition("Loaded services file")[0])
            if code or complaint:
                reason = complaint[0] if complaint else final_line(output.partition("\n\n#")[0])
                raise ResourceError(f"Samba refuses the settings: {reason}", retry=False)

    async def _configure(self, place: Place, run: str, permit: Permit, *, is_new: bool) -> None:
        host, sections = place.host, {f"share {s.name}": s.section() for s in self.shares}
        wanted = {**sections, **{f"user {name}": "" for name in self.users}}
        before = await self._remembered(place)
        await self._remember(place, {**wanted, **before})
        control = ("smbcontrol", "-s", f"{run}/smb.conf", "smbd")
        accounts = ("smbpasswd", "-c", f"{run}/smb.conf")
        if not is_new:
            permit.check()
            await run_tool(
                host, "smbd could not reload its configuration", *control, "reload-config"
            )
        for old in (key for key, text in before.items() if wanted.get(key) != text):
            kind, _, name = old.partition(" ")
            permit.check()
            if kind == "user":
                code, output = await host.daemons.run((*accounts, "-x", name), TOOL_S)
                if code and "Failed to find entry" not in output:
                    wanted[old] = ""  # the next start tries again
                    reason = final_line(output)
                    place.events.emit(
                        "account_not_removed", resource=place.name, user=name, reason=reason
                    )
            elif not is_new:
                await run_tool(host, f"{old} could not be closed", *control, "close-share", name)
        for name, source in self.users.items():
            password = read_secret(source)
            if "\n" in password:
                raise ResourceError(f"the password of {name} has several lines", retry=False)
            permit.check()
            what, twice = f"no Samba account could be created for user {name}", f"{password}\n" * 2
            await run_tool(host, what, *accounts, "-s", "-a", name, stdin=twice)
        await self._remember(place, wanted)

    async def _close(self, place: Place, run: str) -> None:
        command = ("smbcontrol", "-s", f"{run}/smb.conf", "smbd", "close-share", "*")
        with suppress(HostError):  # the end of smbd closes them, too
            await place.host.daemons.run(command, min(CLOSE_S, self.stop_timeout * 0.2))

    async def _ask(self, host: Host, name: str, timeout_s: float) -> Sample:
        """Check smbd by connecting to a share without a password.

        A refused login counts as healthy, because it shows that smbd serves the share.
        """
        paths = [share.path for share in self.shares]
        share = next((one for one in self.shares if one.guests), self.shares[0])
        client = ["smbclient", f"//{name}/{share.name}", "-I", self.listen[0], "-p", str(self.port)]
        client += ["-s", f"{host.daemons.directory(name)}/smb.conf", "-U%", "-c", "exit"]
        code, output = await host.daemons.run(("stat", "-c", "", *paths), timeout_s)
        if code:
            return Sample(False, f"a shared folder is gone: {final_line(output)}")
        code, output = await host.daemons.run(client, timeout_s)
        if code and not any(status in output for status in _DENIED):
            return Sample(False, f"share {share.name}: {final_line(output)}")
        return Sample(True, f"smbd serves on {self.listen[0]}")


def _section(name: str, settings: Mapping[str, object]) -> str:
    lines = (f"    {key} = {_yes_or_no(value)}\n" for key, value in settings.items())
    return f"[{name}]\n{''.join(lines)}"
