"""Fixtures of the tests of apt and of the helper."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.lab.guests.demo_guest import repository_in
from nanny_ops.lab.images.apt_repository import SUITES, AptRepository
from nanny_ops.lab.images.image import lay_image, lift_image
from nanny_ops.patch_scripts.assembled import assembled
from tests.integration.debian_root import RELEASES, Root, image_of
from tests.support.containers import need_real_containers

DEBIANS = [name if name == "bookworm" else pytest.param(name, marks=pytest.mark.repeat) for name in RELEASES]


@pytest.fixture(params=DEBIANS)
def root(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Root]:
    """Debian 12, and as repeats the other Debians."""
    need_real_containers()
    place = tmp_path / "root"
    lay_image(image_of(request.param), place)
    try:
        one = Root(place, RELEASES[request.param])
        (place / "root/apt.sh").write_bytes(assembled("apt.sh"))
        (place / "busybox").write_bytes(Path("/usr/bin/busybox").read_bytes())
        (place / "busybox").chmod(0o755)
        if request.param == "bullseye":  # a patch would take nothing from the demo's repository, which is for Debian 12
            for suite, (label, codename, pool) in SUITES.items():
                monkeypatch.setitem(SUITES, suite, (label, codename.replace("bookworm", "bullseye"), pool))
            AptRepository(repository_in(place)).publish()
            assert one.run("rm /var/lib/apt/lists/*_* && apt-get update").exit_code == 0
        yield one
    finally:
        lift_image(place)


@pytest.fixture
def folder() -> Iterator[Path]:
    """A folder that all may go through, with a path short enough for a socket."""
    with tempfile.TemporaryDirectory() as made:
        Path(made).chmod(0o711)
        yield Path(made)
