"""Builds the names of all keys in the store.

No other module builds key names. docs/internals/store-keys.md lists who writes each key.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Keys:
    """The keys of one cluster. Prefixes end in '/'."""

    cluster: str

    @property
    def root(self) -> str:
        return f"/clusterctl/{self.cluster}/"

    # spec/: written by apply only
    @property
    def head(self) -> str:
        return f"{self.root}spec/head"

    def spec_object(self, digest: str) -> str:
        return f"{self.root}spec/objects/{digest}"

    def manifest(self, digest: str) -> str:
        return f"{self.root}spec/manifests/{digest}"

    def revision(self, number: int) -> str:
        return f"{self.root}spec/revisions/{number:012d}"

    @property
    def revisions(self) -> str:
        return f"{self.root}spec/revisions/"

    @property
    def spec(self) -> str:
        return f"{self.root}spec/"

    # run/: ownership and everything that proves it
    @property
    def run(self) -> str:
        return f"{self.root}run/"

    def session(self, server: str) -> str:
        return f"{self.root}run/sessions/{server}"

    @property
    def coordinator(self) -> str:
        return f"{self.root}run/coordinator"

    def group(self, group: str) -> str:
        return f"{self.root}run/groups/{group}"

    def release(self, group: str) -> str:
        return f"{self.root}run/releases/{group}"

    @property
    def fence_slot(self) -> str:
        return f"{self.root}run/fence-slot"

    def fence(self, server: str) -> str:
        return f"{self.root}run/fences/{server}"

    def identity(self, server: str) -> str:
        return f"{self.root}run/identities/{server}"

    def drill(self, server: str) -> str:
        return f"{self.root}run/drills/{server}"

    @property
    def store_life(self) -> str:
        return f"{self.root}run/store"

    @property
    def cluster_stop(self) -> str:
        return f"{self.root}run/stops/cluster"

    @property
    def member_restart(self) -> str:
        return f"{self.root}run/member-restart"

    @property
    def spare(self) -> str:
        return f"{self.root}run/spare"

    def vote(self, server: str) -> str:
        return f"{self.root}run/pair/{server}"

    def given_up(self, server: str) -> str:
        return f"{self.root}run/given-up/{server}"

    def hold(self, server: str) -> str:
        return f"{self.root}run/holds/{server}"

    def promise(self, server: str) -> str:
        return f"{self.root}run/promises/{server}"

    def cordon(self, server: str) -> str:
        return f"{self.root}run/cordons/{server}"

    def departure(self, server: str) -> str:
        return f"{self.root}run/departures/{server}"

    def pause(self, name: str) -> str:
        return f"{self.root}run/pauses/{name}"

    def way_back(self, group: str) -> str:
        return f"{self.root}run/returns/{group}"

    def procedure(self, scope: str) -> str:
        return f"{self.root}run/procedures/{scope}"

    @property
    def update_command(self) -> str:
        return f"{self.root}spec/update"

    @property
    def protection(self) -> str:
        return f"{self.root}spec/protection"

    @property
    def key_plan(self) -> str:
        return f"{self.root}spec/keys"

    def departed(self, server: str) -> str:
        return f"{self.root}spec/departed/{server}"

    def job(self, resource: str) -> str:
        return f"{self.root}run/jobs/{resource}"

    def mirror(self, resource: str) -> str:
        return f"{self.root}run/mirrors/{resource}"

    def consent(self, resource: str) -> str:
        return f"{self.root}run/consents/{resource}"

    def unlock(self, resource: str) -> str:
        return f"{self.root}run/unlocks/{resource}"

    def attributes(self, place: str) -> str:
        return f"{self.root}run/attributes/{place}"

    def change(self, group: str) -> str:
        return f"{self.root}run/changes/{group}"

    def delivery(self, notifier: str) -> str:
        return f"{self.root}run/notices/{notifier}"

    def post(self, monitor: str, server: str) -> str:
        return f"{self.root}run/posts/{monitor}.{server}"

    def inquiry(self, ulid: str) -> str:
        return f"{self.root}run/inquiries/{ulid}"

    @property
    def sync(self) -> str:
        return f"{self.root}run/sync/"

    @property
    def sync_status(self) -> str:
        return f"{self.sync}status"

    @property
    def sync_control(self) -> str:
        return f"{self.sync}control"

    def syncer(self, syncer: str) -> str:
        return f"{self.sync}syncers/{syncer}"

    def verdict(self, group: str) -> str:
        return f"{self.root}run/verdicts/{group}"

    def operation(self, ulid: str) -> str:
        return f"{self.root}run/operations/{ulid}"

    @property
    def operations(self) -> str:
        return f"{self.root}run/operations/"

    def preparation(self, server: str) -> str:
        return f"{self.root}run/preparations/{server}"

    def surveys(self, server: str) -> str:
        return f"{self.root}run/surveys/{server}"

    def challenge(self, server: str) -> str:
        return f"{self.root}run/challenges/{server}"

    def answer(self, server: str) -> str:
        return f"{self.root}run/answers/{server}"

    # status/<server>/: written by that server only, one prefix so that one role grants it
    @property
    def status(self) -> str:
        return f"{self.root}status/"

    def server_status(self, server: str) -> str:
        return f"{self.root}status/{server}/server"

    def server_vocabulary(self, server: str) -> str:
        return f"{self.root}status/{server}/vocabulary"

    def server_keys(self, server: str) -> str:
        return f"{self.root}status/{server}/keys"

    def server_facts(self, server: str) -> str:
        return f"{self.root}status/{server}/facts"

    def server_readiness(self, server: str) -> str:
        return f"{self.root}status/{server}/readiness"

    def server_links(self, server: str) -> str:
        return f"{self.root}status/{server}/links"

    def server_strays(self, server: str) -> str:
        return f"{self.root}status/{server}/strays"

    def mirror_checkpoints(self, server: str) -> str:
        return f"{self.root}status/{server}/checkpoints"

    def agent_answer(self, server: str, inquiry: str) -> str:
        return f"{self.root}status/{server}/agents/{inquiry}"

    def log_batch(self, server: str, inquiry: str) -> str:
        return f"{self.root}status/{server}/logs/{inquiry}"

    def group_status(self, server: str, group: str) -> str:
        return f"{self.root}status/{server}/groups/{group}"

    def monitor_status(self, server: str, monitor: str) -> str:
        return f"{self.root}status/{server}/monitors/{monitor}"

    def listener_status(self, server: str, listener: str) -> str:
        return f"{self.root}status/{server}/listeners/{listener}"

    def mirror_status(self, server: str, resource: str) -> str:
        return f"{self.root}status/{server}/mirrors/{resource}"

    # config/: the files of config-sync, outside run/ so that no agent's cache holds them
    @property
    def config(self) -> str:
        return f"{self.root}config/"

    def config_head(self, resource: str) -> str:
        return f"{self.root}config/{resource}/head"

    def config_blob(self, resource: str, digest: str) -> str:
        return f"{self.root}config/{resource}/blobs/{digest}"

    def config_encrypted(self, resource: str, name: str) -> str:
        return f"{self.root}config/{resource}/encrypted/{name}"

    # Password hashes lie beside the root, since every agent may read all that is below it
    def password(self, user: str) -> str:
        return f"/clusterctl/{self.cluster}.passwords/{user}"

    # access/: accounts, sessions and the audit; it sorts before all that is watched
    def access(self, area: str, name: str) -> str:
        return f"{self.root}access/{area}/{name}"

    # events/ and tokens/
    @property
    def events(self) -> str:
        return f"{self.root}events/"

    def event(self, ulid: str) -> str:
        return f"{self.root}events/{ulid}"

    def token(self, token_id: str) -> str:
        return f"{self.root}tokens/{token_id}"

    def parse(self, key: str) -> tuple[str, ...]:
        """Split a key into its parts below the cluster's prefix, e.g. ('run', 'groups', 'web')."""
        return tuple(key.removeprefix(self.root).split("/"))
