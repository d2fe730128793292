"""What `apply` refuses about disks without a file system and the resources that use them."""

import pytest

from specs.errors import SpecErrors
from specs.rules.raw_rules import check_raw_users
from specs.rules.written_rules import check_written
from tests.specs.volumes_setup import divided, specs_of

RAW = divided(size="16MiB", fileSystem="none")


def machine(image: str = "disk", group: str = "web", more: str = "") -> str:
    return (
        "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: vm}\n"
        f"spec: {{group: {group}, type: virtual-machine, memory: 1GiB, {more}"
        f"disks: [{{image: /run/clusterctl-devices/{image}}}]}}\n"
    )


@pytest.mark.parametrize(
    "text",
    [
        divided(size="16MiB", fileSystem="none", mountPoint="/srv/a"),
        divided("{name: a, size: 16MiB, mountPoint: /srv/a}", fileSystem="none"),
        divided("{name: a, size: 16MiB}"),
    ],
)
def test_a_mount_point_goes_with_a_file_system(text: str) -> None:
    with pytest.raises(SpecErrors, match="`fileSystem: none` must not have one"):
        specs_of(text)


@pytest.mark.parametrize(
    ("text", "paths"),
    [
        (RAW, []),
        (RAW + "  formatConsent: a\n  mountOptions: ro\n", ["mountOptions", "formatConsent"]),
        (divided("{name: a, size: 16MiB, fileSystem: none, check: never}"), ["volumes[0].check"]),
    ],
)
def test_settings_of_a_file_system_are_refused(text: str, paths: list[str]) -> None:
    found = check_written(specs_of(text), ["Resource/disk"])
    assert [(one.code, one.path) for one in found] == [("E0332", f"spec.{p}") for p in paths]


@pytest.mark.parametrize(
    ("user", "codes"),
    [
        (machine(), []),
        (machine(more="dependsOn: [disk], "), []),
        (machine(more="dependsOn: [], "), ["E0332"]),
        (machine(group="other"), ["E0332"]),
        (machine("disc"), ["E0201"]),
    ],
)
def test_a_user_starts_after_the_disk(user: str, codes: list[str]) -> None:
    assert [one.code for one in check_raw_users(specs_of(RAW, user))] == codes
