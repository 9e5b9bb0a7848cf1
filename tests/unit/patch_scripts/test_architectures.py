"""The scripts and the Python code remove the same architectures from a name."""

from pathlib import Path

import pytest

from nanny_ops.protocol.package_name import ARCHITECTURE
from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.process

ENDINGS = ("", ".noarch", ".i586", ".i686", ".x86_64", ".x86_64_v2", ".x86_64_v4", ".aarch64", ".armv7hl", ".s390x")
NAMES = ("openssl", "python3.11", "qemu-system-x86_64", "lib.x86_64-tools")


def test_only_an_architecture_at_the_end_is_removed(awk: Path, tmp_path: Path) -> None:
    full, plain = [name + ending for name in NAMES for ending in ENDINGS], [name for name in NAMES for _ in ENDINGS]
    assert call(awk, ("rpm_packages",), f"plain_names {' '.join(full)}", tmp_path) == plain
    assert [ARCHITECTURE.sub("", name) for name in full] == plain
