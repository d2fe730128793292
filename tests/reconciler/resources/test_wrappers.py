"""What is started from behind a wrapper script is reached if it surely is ours, or else named."""

import asyncio

import pytest

from reconciler.plugin import Place
from reconciler.ports.processes import Footprint
from reconciler.resources._shell_calls import MAX_DEPTH, _statements
from reconciler.resources._wrappers import Launch
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, resource_from

HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: db}\nspec:\n  group: web\n"
RUN = "/usr/local/bin/run"
NOTHING, DB = Footprint(), Footprint(containers=(("docker", "db"),))
CONTROL = """#!/bin/bash
. "$(dirname "$0")/settings"
up() { systemctl start "$UNIT" rpcbind; virsh start mail; }
function down {
  systemctl stop "$UNIT" 2>&1
  if last_user; then systemctl stop rpcbind; fi
  virsh shutdown mail
}
case "$1" in
  start|up) up; systemctl reload nginx ;;
  stop) down ;;
  restart) down; up ;;
  other) systemctl start other; systemctl stop other ;;
esac
"""


def place_with(files: dict[str, str]) -> Place:
    host = MemoryHost()
    host.scripts.texts.update(files)
    return driver_of(resource_from(HEAD + "  type: application\n  command: [x]\n"), host).place


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("exec docker run --rm --user 5 --hostname h -v $(pwd):/x \\\n --name db img", DB),
        ('N=${NAME:-db}\nexec /usr/bin/docker start -a "$N"', DB),
        ('test -d /srv || exit 1\nexec env A=1 docker run "--name=$1" img', DB),
        ("case $1 in web) docker run --name web i;; db) docker run --name db i;; esac", DB),
        ("sh -c 'docker run --name db img'", DB),
        ("cat <<END\ndocker run --name web img\nEND\ndocker run --name db img", DB),
        ("case $(hostname) in a) docker run --name web img;; esac", NOTHING),
        ('if [ "$1" = web ]; then docker run --name web img; fi', NOTHING),
        ('[ "$1" = db ] && exec /opt/db\ndocker run --name web img', NOTHING),
        ("N=web\n[ -e /x ] && N=db\ndocker run --name $N img", NOTHING),
        ('N=web\n. "$CONFIG"\ndocker run --name $N img', NOTHING),
        ("unused() { docker run --name web img; }\nexec /opt/db", NOTHING),
        ("docker run -d --name cache img || true\ndocker start proxy\nexec /opt/db", NOTHING),
        ("docker run img app --name web", NOTHING),
        ("docker run --name db $(cat image) --name web", DB),
        ("docker run --rm --name migrate img\ndocker run --name db img\necho ended", DB),
        ("docker run --rm --name migrate img\nexec /opt/db", NOTHING),
        ("docker run -dp 80:80 --name proxy img", NOTHING),
        ('N=web\neval "$(settings)"\ndocker run --name $N img', NOTHING),
        ("docker exec web app run --name web", NOTHING),
        ("docker -H tcp://n2 run --name db img", NOTHING),
        ("export DOCKER_HOST=tcp://n2\ndocker run --name db img", NOTHING),
        ("runuser -u app -- podman run --name db img", NOTHING),
        ("systemctl start postgresql; systemctl reload nginx", NOTHING),
        ("f() { f; f; }; f; run db; 'x; case ( \"", NOTHING),
    ],
)
async def test_only_the_container_that_a_wrapper_surely_runs_is_ours(
    text: str, expected: Footprint
) -> None:
    place = place_with({RUN: f"#!/bin/sh\n{text}\n"})
    assert await Launch("run db").footprint(place) == expected


@pytest.mark.parametrize("caller", ["script", "agent"])
async def test_a_control_script_is_followed_by_its_argument(caller: str) -> None:
    place = place_with({"/opt/ctl": CONTROL, "/opt/settings": "UNIT=db\n"})
    launch = Launch("/opt/ctl start", "bash /opt/ctl stop")
    if caller == "agent":
        launch = Launch('/opt/ctl "$1"', '/opt/ctl "$1"', by_action=True)
    assert await launch.footprint(place) == Footprint(("db.service",), (), ("mail",))


async def test_a_stop_that_may_leave_early_stops_nothing_surely() -> None:
    place = place_with({"/down": "last_user || exit 0\nsystemctl stop db"})
    assert await Launch("systemctl start db", "/down").footprint(place) == NOTHING


async def test_a_container_that_a_finite_start_waits_for_is_a_helper() -> None:
    place = place_with({RUN: "docker run --rm --name migrate img"})
    assert await Launch(RUN, is_resident=False).footprint(place) == NOTHING


async def test_a_script_is_parsed_once_and_leaves_turns_to_other_tasks() -> None:
    place, before = place_with({RUN: "/opt/ctl\n" * 300, "/opt/ctl": "a"}), _statements.cache_info()
    other = asyncio.create_task(asyncio.sleep(0))
    await Launch(RUN).footprint(place)
    assert other.done()
    assert _statements.cache_info().misses - before.misses < 10


async def test_the_podman_of_another_user_is_not_the_agents() -> None:
    place = place_with({RUN: "podman run --name db img"})
    assert await Launch(RUN, user="app").footprint(place) == NOTHING


@pytest.mark.parametrize(
    "fields",
    [
        f"  type: application\n  command: [{RUN}]\n",
        '  type: script\n  start: {text: "#!/bin/sh\\nrun"}\n',
        "  type: ocf\n  agent: site:db\n",
    ],
)
async def test_a_warning_names_the_called_script(fields: str) -> None:
    host = MemoryHost()
    host.daemons.files["/usr/lib/ocf/resource.d/site/db"] = f"#!/bin/sh\n{RUN}\n"
    host.scripts.texts[RUN] = "#!/bin/sh\nexportfs -a\n/opt/up.py"
    host.scripts.texts["/opt/up.py"] = "#!/usr/bin/python3\nrun(['docker', 'run', image])"
    driver = driver_of(resource_from(HEAD + fields), host)
    found = await driver.spec.readiness(driver.place)
    assert [one.text.partition(": ")[0] for one in found.warnings] == [RUN, "/opt/up.py"]
    assert RUN in found.looked


async def test_a_script_beyond_the_limits_is_named() -> None:
    place = place_with({f"/s{n}": f"/s{n + 1}" for n in range(20)})
    (warning,) = (await Launch("/s0").check(place)).warnings
    assert warning.text.startswith(f"/s{MAX_DEPTH} was not read")
