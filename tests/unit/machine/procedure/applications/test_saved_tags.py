"""Only the tags with which nanny-ops saves previous images are ever removed."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.machine.procedure.applications import docker, saved_tags
from nanny_ops.machine.run import run
from nanny_ops.protocol.application import ImageUpdate
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import FakeTarget, ended

pytestmark = [pytest.mark.safeguard, pytest.mark.process]
UPDATE = ImageUpdate(project="shop", service="web", image="app:latest", old_image_id="sha256:" + "1" * 64)
WANTED, EXPIRED = saved_tags.tag_of(UPDATE), "app:nanny-ops-saved-222222222222"
FOREIGN = ["app:latest", "app:nanny-ops-saved-by-hand", "nanny-ops-saved-1:latest"]


def test_only_saved_images_are_candidates_for_making_room() -> None:
    target = FakeTarget(GuestNode())
    target.one = lambda _: ended(0, "".join(f"{tag} 5MB\n" for tag in [*FOREIGN, EXPIRED]).encode())
    assert list(saved_tags.sizes(target)) == [EXPIRED]


@pytest.mark.parametrize(("free_kib", "removed"), [("9000000", [EXPIRED]), ("", [EXPIRED]), ("9", [WANTED, EXPIRED])])
def test_a_wanted_tag_is_removed_only_if_the_disk_is_known_to_be_short_of_room(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, free_kib: str, removed: list[str]
) -> None:
    listing = " ".join([WANTED, EXPIRED, *FOREIGN])
    (tmp_path / "docker").write_text(f'[ "$2" != ls ] || printf "%s\\n" {listing}')
    monkeypatch.setattr(docker, "command", lambda: ["sh", str(tmp_path / "docker")])
    df = f"df() {{ echo Filesystem; echo /dev/x 9 9 {free_kib}; }}" if free_kib else "df() { return 1; }"
    target = FakeTarget(GuestNode())
    target.one = lambda argv: run(["sh", "-c", f"{df}\n{argv[2]}", *argv[3:]], timeout=60)
    assert saved_tags.keep_only(target, [UPDATE]) == removed


@pytest.mark.parametrize("code", [1, None], ids=["refused", "no answer"])
def test_an_image_counts_as_saved_or_removed_only_if_docker_says_so(
    monkeypatch: pytest.MonkeyPatch, code: int | None
) -> None:
    monkeypatch.setattr(saved_tags, "run_queries", lambda *_: [Mock(code=0), Mock(code=code)])
    second = replace(UPDATE, service="db")
    assert saved_tags.keep(Mock(), [UPDATE, second]) == [second]
    assert saved_tags.remove(Mock(), [WANTED, EXPIRED]) == [WANTED]
