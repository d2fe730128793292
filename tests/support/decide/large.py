"""A healthy cluster of any size, for tests and benchmarks of growth."""

from tests.support.decide.build import Scene


def large(servers: int, groups: int) -> Scene:
    """Return a scene in which n1 coordinates, and each group runs on the first of three servers."""
    scene, names = Scene(), [f"n{number + 1}" for number in range(servers)]
    del scene.groups["web"]
    for name in names[3:]:
        scene.servers[name] = scene.servers["n1"]  # decisions use only its key and its fencing
        scene.session(name).hear(name)
    for number in range(groups):
        name, listed = f"g{number:05}", [names[(number + turn) % servers] for turn in range(3)]
        scene.group(name, servers=listed).own(listed[0], group=name).status(
            listed[0], 1, group=name
        )
    return scene
