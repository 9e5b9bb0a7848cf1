"""A container is rolled back only while the sources of all its bind mounts are mounted as before."""

from contextlib import nullcontext
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure.guest_rollback import GuestRollback
from nanny_ops.machine.procedure.outside_state import sources
from nanny_ops.machine.procedure.snapshot_record import Record
from tests.unit.machine.procedure.stage import Play, ended

pytestmark = pytest.mark.safeguard
SHARE, ROOT = "/mnt/nas nfs4", "/ ext4"


@pytest.mark.parametrize(
    ("noted", "now", "is_mounted"),
    [
        (SHARE, SHARE, True),
        (SHARE, ROOT, False),
        (SHARE, None, False),
        (sources.LOST + ROOT, SHARE, True),
        (sources.LOST + ROOT, ROOT, False),
        (sources.LOST + ROOT, None, False),
    ],
)
def test_a_second_source_that_is_unmounted_or_does_not_answer_forbids_the_rollback(
    monkeypatch: pytest.MonkeyPatch, noted: str, now: str | None, is_mounted: bool
) -> None:
    results = {
        "/data": ended(0, f"1\n{ROOT}\n".encode()),
        "/mnt/nas": ended(0, f"2\n{now}\n".encode()) if now else ended(1),
    }
    monkeypatch.setattr(sources, "run", lambda argv, **_: results[argv[-1]])
    with nullcontext() if is_mounted else pytest.raises(ProxmoxError, match="/mnt/nas is not mounted"):
        sources.check_mounted({"/data": ROOT, "/mnt/nas": noted})


@pytest.mark.parametrize("revives", [True, False], ids=["in the patch job", "ordered"])
@pytest.mark.parametrize("now", [SHARE, ROOT])
def test_each_kind_of_rollback_checks_the_sources(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, revives: bool, now: str
) -> None:
    play = Play(tmp_path)
    play.node.snapshots["nanny-1"] = {"snaptime": 5}
    context = play.context()
    context.records.add(Record(vmid=101, name="nanny-1", job_id="op-1", made=5, sources={"/mnt/nas": SHARE}))
    monkeypatch.setattr(sources, "run", lambda *_, **__: ended(0, f"2\n{now}\n".encode()))
    steps = GuestRollback(
        pve=context.pve,
        name="nanny-1",
        journal=context.journal,
        directory=context.directory,
        job_id="op-1",
        seconds=60,
        now=lambda: 0,
        revives=revives,
    )
    with nullcontext() if now == SHARE else pytest.raises(ProxmoxError, match="/mnt/nas is not mounted"):
        steps.check(0)
