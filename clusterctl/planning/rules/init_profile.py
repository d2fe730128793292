"""Warns if the Cluster spec has no timing profile, although `cluster init` was given one here.

Only the profile in the Cluster spec has an effect, so the earlier choice would be silently lost.
"""

from collections.abc import Iterator

from clusterctl.host.facts import read_facts
from clusterctl.host.layout import BootstrapError, Layout
from clusterctl.planning.changes import Proposal
from specs.errors import SpecProblem
from specs.spec_set import ObjectRef


def check_init_profile(proposal: Proposal) -> Iterator[SpecProblem]:
    cluster = proposal.new.cluster
    if cluster is None or "profile" in cluster.spec.timing.model_fields_set:
        return
    ref = ObjectRef("Cluster", cluster.metadata.name)
    try:
        facts = read_facts(Layout().cluster_facts)
    except BootstrapError:
        return  # not a server of the cluster
    if str(ref) in proposal.texts and facts.cluster == ref.name and facts.profile != "default":
        text = (
            f"the cluster was created with --profile {facts.profile}, but only the profile in the "
            f"Cluster spec has an effect: write timing: {{profile: {facts.profile}}}"
        )
        yield proposal.new.objects[ref].problem(("metadata", "name"), text, "W0401")
