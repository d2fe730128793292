"""The disk of a lab server that boots systemd: a copy of a machine that starts nothing of it."""

from pathlib import Path

from clusterctl.lab.disk import forget_machine


def write(path: Path, text: str = "") -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


def test_what_a_machine_starts_is_there_and_not_started(tmp_path: Path) -> None:
    units, vendor = tmp_path / "etc/systemd/system", tmp_path / "usr/lib/systemd/system"
    own = write(units / "shop.service")
    started = [
        write(units / "multi-user.target.wants/shop.service"),
        write(units / "timers.target.wants/backup.timer"),
        write(vendor / "multi-user.target.wants/getty.target"),
        write(tmp_path / "etc/rc2.d/S01ftp"),
        write(tmp_path / "etc/fstab", "/dev/sda1 /data ext4"),
    ]
    bus = write(vendor / "multi-user.target.wants/dbus.service")
    forget_machine(tmp_path)
    assert own.exists()
    assert bus.exists()
    assert [path for path in started if path.exists()] == []
    assert (units / "default.target").readlink().name == "multi-user.target"


def test_a_copy_is_another_machine(tmp_path: Path) -> None:
    (tmp_path / "etc/systemd/system").mkdir(parents=True)
    identity = write(tmp_path / "etc/machine-id", "0123456789abcdef0123456789abcdef\n")
    key = write(tmp_path / "etc/clusterctl/cluster.key")
    journal = write(tmp_path / "var/log/journal/0123/system.journal")
    forget_machine(tmp_path)
    assert len(identity.read_text().strip()) == 32
    assert not identity.read_text().startswith("0123456789abcdef")
    assert not key.exists()
    assert not journal.exists()
