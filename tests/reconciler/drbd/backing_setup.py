"""Setup that `test_backing.py` shares with other tests."""

from pathlib import Path

from reconciler.ports.mirrors import MirrorPlan

SIZE = 16 << 20


def plan(directory: Path, data: str = "") -> MirrorPlan:
    return MirrorPlan(
        name="data",
        server="n1",
        peer="n2",
        data=data or str(directory / "data.img"),
        metadata=str(directory / "data.mirror"),
        size=SIZE,
        port=7788,
        listen=("10.77.1.11",),
        peers=("10.77.1.12",),
    )
