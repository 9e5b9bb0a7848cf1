"""The preview says if the targets will not fit, and what to change."""

from datetime import timedelta
from typing import Any

from nanny_ops.control.schedules import preview as schedule_preview
from nanny_ops.control.schedules import schedule_service
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet
from tests.unit.control.rollouts.test_concurrency import FROM_SIX, PROTECTED, configure, put_disks
from tests.unit.control.rollouts.test_plan import plan
from tests.unit.control.schedules.site import ScheduledFleet


def warning(sim: SimulatedFleet, minutes: int, **fields: Any) -> str:
    until = stamp(sim.now + timedelta(minutes=minutes))
    return plan(sim, careful=True, until=until, service_tags=[], **fields).time_warning


def test_the_lowest_limits_that_fit_are_proposed(sim: SimulatedFleet) -> None:
    put_disks(sim, "rbd", is_shared=True)
    configure(sim, patch_storage_limit=1)
    assert warning(sim, 25, rings=FROM_SIX, policy=PROTECTED) == (
        "6 targets may not fit into 25 min: the estimate is 1 h, with a guess of 10 min for a patch, since none has "
        "been timed yet. Allow more time, or raise the setting patch_storage_limit from 1 to 3."
    )
    configure(sim, patch_storage_limit=3)
    assert not warning(sim, 25, rings=FROM_SIX, policy=PROTECTED)
    assert warning(sim, 5, rings=FROM_SIX).endswith("Allow more time, or select fewer targets.")


def test_targets_without_history_take_as_long_as_the_others(sim: SimulatedFleet) -> None:
    sim.machines["db"].seconds = 96
    sim.start(select={"names": ["db"]})
    sim.run(100)
    assert warning(sim, 10, rings=[{"concurrency": 1}]).endswith(
        "the estimate is 12 min, by the slowest of their last patches. Allow more time, or add 'widen' to the rings."
    )


def test_both_previews_of_a_schedule_compare_with_its_window(night: ScheduledFleet) -> None:
    night.change_window(duration_seconds=900)
    night.add(rings=[{"concurrency": 1}])
    shown = night.show()
    full, brief, *_ = night.database.read_now(
        lambda tx: schedule_preview.describe(tx, schedule_service.visible(tx, PERSON, "web"), shown, night.now)
    )
    for lines in (full, brief):
        assert "2 targets may not fit into 15 min: the estimate is 20 min" in " ".join(lines)
