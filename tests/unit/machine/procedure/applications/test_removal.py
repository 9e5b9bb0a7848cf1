"""Only images without a tag are removed, and only by their ID."""

from pathlib import Path

import pytest

from nanny_ops.machine.procedure.applications import docker, removal
from nanny_ops.machine.run import run
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import FakeTarget

pytestmark = [pytest.mark.safeguard, pytest.mark.process]
REPLACED, TAGGED, IN_USE = (f"sha256:{digit * 64}" for digit in "123")
DOCKER = f"""
case "$2 $*" in
    "inspect "*{TAGGED}) echo 'app:stable ' ;;
    "inspect "*) echo ;;
    "rm "*{IN_USE}) echo 'image is being used by a container' >&2; exit 1 ;;
    "rm "*) echo "$3" >>"$0.removed" ;;
esac
"""


def test_only_the_id_of_an_unused_image_without_a_tag_is_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "comm").write_text("dockerd\n")
    monkeypatch.setattr(docker, "command", lambda: ["sh", str(tmp_path / "docker")])
    target = FakeTarget(GuestNode())
    target.one = lambda argv: run([word.replace("/proc/[0-9]*", str(tmp_path)) for word in argv], timeout=60)
    assert removal.remove_replaced(target, [REPLACED, TAGGED, IN_USE, "app:latest", "--force"]) == [REPLACED]
    assert (tmp_path / "docker.removed").read_text().split() == [REPLACED]
