"""Setup that `test_mirror_lineage.py` shares with other tests."""

from reconciler.decide.records import MirrorRecord

DEVICE = "/dev/vg0/data"
RECORD = MirrorRecord(
    resource="data",
    servers=("n2",),
    generation="1234",
    epoch=1,
    engine="own",
    disks={"n1": DEVICE, "n2": DEVICE},
    volumes=(("", 64 << 20),),
)
