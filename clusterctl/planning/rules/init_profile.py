"""Warns if a Cluster names no profile, although `cluster init` was given one on this machine.

Only the Cluster's profile counts, so that choice would be lost without a word.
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
            f"the cluster was created with --profile {facts.profile}, but only the Cluster's "
            f"profile counts: write timing: {{profile: {facts.profile}}}"
        )
        yield proposal.new.objects[ref].problem(("metadata", "name"), text, "W0401")
