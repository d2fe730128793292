"""Setup that `test_disk_times.py` shares with other tests."""

HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: data}\nspec:\n  group: web\n"
COMMON = "  mountPoint: /srv/data\n  formatConsent: a\n  startTimeout: 20m\n  stopTimeout: 10m\n"
TYPES = {
    "shared-disk": "  device: /dev/disk/by-id/x\n  reservation: none\n",
    "mirror-disk": "  file: /var/lib/data.img\n  size: 64MiB\n",
    "hybrid-disk": "  size: 64MiB\n  sides: [{serverGroup: left, device: /dev/disk/by-id/x}, "
    "{serverGroup: right, device: /dev/disk/by-id/y}]\n",
}
