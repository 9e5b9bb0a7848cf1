"""A node without the baseline of a harmful patch still shows whether what was lost is back."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.machine.procedure.health import abilities
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.protocol.verdict import TargetVerdict
from tests.unit.machine.procedure.health.test_baseline_transfer import Node, guest

pytestmark = pytest.mark.safeguard


def with_check(code: int) -> Sample:
    return guest(boot="a", more=[f"plugin\tshop\t{code}\tsaid"])


WELL = with_check(0)
ON_LOOPBACK = replace(WELL, profile_rows=[row.replace("0.0.0.0", "127.0.0.1") for row in WELL.profile_rows])


@pytest.mark.parametrize("broken", [with_check(2), ON_LOOPBACK], ids=["check", "loopback"])
def test_any_later_check_or_patch_tells_a_repaired_guest_from_a_broken_one(tmp_path: Path, broken: Sample) -> None:
    harm = Node(tmp_path / "second", broken).check(Node(tmp_path / "first", WELL).patch())
    damage = Damage.of("op-1", TargetVerdict(level="degraded"), [harm], [])
    for look, is_repaired in ((broken, False), (WELL, True)):
        check = Node(tmp_path / f"check-{is_repaired}", look).check("")
        assert (check.watch.result, damage.has_abilities_back(check)) == ("unknown", is_repaired)
        patch = Node(tmp_path / f"patch-{is_repaired}", look).play.workflow()
        assert damage.is_ended_by(patch.report(patch.run())) is is_repaired


@pytest.mark.parametrize(
    ("before", "now", "lost"),
    [("200,text/html", "502", ["answers", "ok"]), ("200,text/html", "404", ["ok"]), ("404", "502", ["answers"])],
)
def test_a_page_has_to_come_back_only_as_far_as_it_worked(before: str, now: str, lost: list[str]) -> None:
    old, new = (replace(WELL, pages={"/": state}) for state in (before, now))
    assert abilities.lost(old, new, ["/", "app.service"]) == {"/": lost}
