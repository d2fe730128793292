"""What enrolment and two fence drills have stored before a simulated pair is switched on."""

from reconciler.decide.fencing.drills import device_digest
from reconciler.decide.keys import Keys
from reconciler.decide.records import Drill, Record
from reconciler.decide.records.pair import Spare
from reconciler.decide.snapshot import Specs
from tests.support.simulator.pair.machines import MEMBER
from tests.support.simulator.world import World, board


def first_records(world: World, keys: Keys, specs: Specs) -> dict[str, Record]:
    spare = Spare(member=MEMBER, store_id=world.state.store_id, servers=world.names)
    found: dict[str, Record] = {keys.spare: spare}
    for name in () if world.variant.undrilled else world.names:
        fencing = specs.servers[name].spec.fencing
        found[keys.drill(name)] = Drill(
            server=name,
            operation="",
            boot_id="",
            passed=True,
            uuid=board(name),
            power_off_ms=20.0,
            proven=tuple(map(device_digest, fencing.levels if fencing else ())),
        )
    return found
