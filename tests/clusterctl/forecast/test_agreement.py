"""The preview of an apply agrees with the simulation, and with the agents' start order."""

import pytest

from clusterctl.forecast.model import Model
from clusterctl.forecast.preview import ImpactKind, preview
from clusterctl.forecast.scenario import Subject
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.snapshot import Specs
from reconciler.plugin import Registry
from specs.loading.load import Source, load
from tests.support.forecast.site import site, spec

WALL = 1e9


def specs(text: str) -> Specs:
    return specs_of(load([Source("site.yaml", text.encode())], Registry.discover()), 1)


def simulated(new: Specs, records: StoredRecords | None = None) -> StoredRecords:
    """Return the records once the simulation has come to rest."""
    model = Model(Subject(new, dict.fromkeys(new.servers, True), WALL, records))
    model.come_to_rest(set())
    return StoredRecords(
        coordinator=model.store.tables["coordinator"].record,
        sessions={name: one.record for name, one in model.store.area("sessions").items()},
        identities={name: one.record for name, one in model.store.area("identities").items()},
        groups={name: one.record for name, one in model.store.area("groups").items()},
        group_status=model.store.tables["group_status"],
    )


def batch(body: str) -> str:
    return site(more=spec("Group", "batch", body))


@pytest.mark.parametrize(
    ("text", "owners"),
    [
        (site(), {"shop": "alpha"}),
        (site().replace("[alpha, gamma]", "[gamma, beta]"), {"shop": "gamma"}),
        (site().replace("[alpha, gamma]", "[gamma, alpha]"), {"shop": "alpha"}),
        (site("failback: auto").replace("[alpha, gamma]", "[gamma, alpha]"), {"shop": "gamma"}),
        (batch("{servers: [beta]}"), {"shop": "alpha", "batch": "beta"}),
        (batch("{startup: manual}"), {"shop": "alpha"}),
        (
            batch("{servers: [gamma, alpha], with: [{group: shop}]}"),
            {"shop": "alpha", "batch": "alpha"},
        ),
    ],
    ids=["same", "evicted", "reordered", "failback", "new", "manual", "colocated"],
)
def test_both_forecasts_choose_the_same_owners(text: str, owners: dict[str, str]) -> None:
    old, new = specs(site()), specs(text)
    before = simulated(old)
    previewed = {name: one.owner for name, one in before.groups.items()}
    previewed |= {i.group: i.starts_on for i in preview(before, old, new, WALL) if i.starts_on}
    after = simulated(new, before)
    assert {name: one.owner for name, one in after.groups.items() if one.owner} == owners
    assert previewed == owners


def test_an_address_restarts_with_the_export_that_precedes_it() -> None:
    def with_export(fsid: int) -> Specs:
        body = (
            f"{{group: shop, type: ocf, agent: 'heartbeat:exportfs', parameters: {{fsid: {fsid}}}}}"
        )
        return specs(site(more=spec("Resource", "export", body)))

    old = with_export(1)
    (impact,) = preview(simulated(old), old, with_export(2), WALL)
    assert (impact.kind, impact.resources) == (ImpactKind.RESTART, ("app", "export", "ip"))
