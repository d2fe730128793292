"""Lists the admission rules.

Every entry point runs every rule, unless the rule's row gives a reason to skip it.

When adding a rule, also add a spec that violates it to
`tests/clusterctl/web/configure/test_admission.py`.
"""

from clusterctl.planning.rules.agent_rules import check_agents
from clusterctl.planning.rules.device_rules import check_devices
from clusterctl.planning.rules.engine_rules import check_engines
from clusterctl.planning.rules.existing_data import check_existing_data, with_data
from clusterctl.planning.rules.fence_rules import check_fences
from clusterctl.planning.rules.hand_promotions import refuse_forgetting_promotions
from clusterctl.planning.rules.held_servers import refuse_exposing_held_groups
from clusterctl.planning.rules.init_profile import check_init_profile
from clusterctl.planning.rules.mirror_lineage import check_lineage
from clusterctl.planning.rules.notifier_rules import check_notifiers
from clusterctl.planning.rules.other_managers import (
    check_releases,
    refuse_shared_control,
    warn_of_other_managers,
)
from clusterctl.planning.rules.pair_rules import check_pair
from clusterctl.planning.rules.readiness_rules import check_readiness
from clusterctl.planning.rules.removals import refuse_removals
from clusterctl.planning.rules.rule import ClusterCheck, Entrance, Rule, SpecCheck
from clusterctl.planning.rules.server_findings import check_findings
from clusterctl.planning.rules.stays_down import check_stays_down
from clusterctl.planning.rules.stop_timeouts import check_stop_timeouts
from clusterctl.planning.rules.version_rules import check_absent_agents, refuse_beside_older_agents
from clusterctl.planning.rules.withheld_resources import check_withheld
from clusterctl.planning.rules.witness_rules import check_witnesses
from specs.rules.check import check
from specs.rules.volume_rules import check_moves
from specs.rules.written_rules import check_written

SPEC_RULES: tuple[Rule[SpecCheck], ...] = (
    Rule(
        "consistency",
        lambda p: check(p.new) if p.new.objects else (),
        exempt={
            Entrance.CHECK: "The files may be only part of the specs, so check_partial is used."
        },
    ),
    Rule("volumes", lambda p: check_moves(p.old, p.new)),
    Rule(
        "settings",
        lambda p: check_written(p.new, p.texts),
        warns_only={
            Entrance.ROLLBACK: "An older version accepted these specs, and they have run before."
        },
    ),
    Rule("notifiers", lambda p: check_notifiers(p.new)),
)
"""Rules that need only the old and the new specs. They run first."""

CLUSTER_RULES: tuple[Rule[ClusterCheck], ...] = (
    Rule("engines", lambda c: check_engines(c.proposal, c.records.mirrors)),
    Rule("devices", lambda c: check_devices(c.proposal, c.records, with_data(c))),
    Rule("mirror-lineage", check_lineage),
    Rule("existing-data", check_existing_data),
    Rule("fences", lambda c: check_fences(c.proposal, c.records, c.types)),
    Rule("pair", check_pair),
    Rule("ocf-agents", lambda c: check_agents(c.connection, c.proposal, c.records)),
    Rule("readiness", lambda c: check_readiness(c.proposal, c.records, c.survey)),
    Rule("server-findings", check_findings),
    Rule("other-managers", warn_of_other_managers),
    Rule("shared-control", refuse_shared_control),
    Rule("releases", check_releases),
    Rule("stop-timeouts", check_stop_timeouts),
    Rule("versions", lambda c: refuse_beside_older_agents(c.proposal, c.records, c.types)),
    Rule("absent-agents", check_absent_agents),
    Rule("init-profile", lambda c: check_init_profile(c.proposal)),
    Rule("held-servers", refuse_exposing_held_groups),
    Rule("hand-promotions", refuse_forgetting_promotions),
    Rule("witnesses", check_witnesses),
    Rule("withheld-resources", lambda c: check_withheld(c.proposal, c.records)),
    Rule("removals", refuse_removals),
    Rule("stays-down", check_stays_down),
)
"""Rules that compare the specs with the servers' reports, after `SPEC_RULES` have passed."""
