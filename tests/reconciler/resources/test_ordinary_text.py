"""Text as editors and other languages write it."""

from pathlib import Path

import pytest
from pydantic import ValidationError

from reconciler.adapters.linux.config_files.files import LinuxConfigFiles
from reconciler.config_sync.manifest import Selection
from reconciler.resources.cifs_share import Share
from reconciler.secret_source import SecretSource

WIDE = "営業部\u3000共有"


def test_a_byte_order_mark_is_no_part_of_a_secret(tmp_path: Path) -> None:
    (tmp_path / "secret").write_bytes(b"\xef\xbb\xbfhunter2\r\n")
    assert SecretSource(file=tmp_path / "secret").read() == "hunter2"


@pytest.mark.parametrize("name", ["R&D", "Sales & Law", WIDE, "cafe\u0301"])
def test_a_share_may_have_ordinary_names(name: str) -> None:
    assert Share(name=name, path=f"/srv/{WIDE}", comment=WIDE).name == name


@pytest.mark.parametrize("breaking", ["\n", "\x85", "\u2028", "\u202e"])
def test_a_line_still_has_no_control_character(breaking: str) -> None:
    with pytest.raises(ValidationError, match="control characters"):
        Share(name="a", path="/srv/a", comment=f"{WIDE}{breaking}b")


async def test_a_file_with_a_wide_space_is_synchronised(tmp_path: Path) -> None:
    (tmp_path / WIDE).write_text("x")
    files = LinuxConfigFiles(tmp_path / "state")
    scan = await files.scan((Selection(path=str(tmp_path)),), None, frozenset())
    assert str(tmp_path / WIDE) in {entry.path for entry in scan.entries}
