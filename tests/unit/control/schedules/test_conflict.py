"""Schedules that would patch one target at the same time."""

from datetime import datetime

import pytest

from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.windows import window_service
from nanny_ops.errors import Conflict, ValidationFailed
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.schedules.site import ScheduledFleet, schedule_request, window_request


@pytest.mark.parametrize(
    ("rule", "when"),
    [
        ({"cron": "59 4 29 2 *"}, "2028-02-29 04:59"),
        ({"cron": "0 6 * * *", "time_zone": "Europe/Berlin"}, "2026-03-29 06:00 CEST"),
        ({"at": "2031-05-05T02:00"}, "2031-05-05 03:00"),
    ],
)
def test_an_overlap_names_the_other_schedule(night: ScheduledFleet, rule: dict[str, str], when: str) -> None:
    night.add()
    night.report("web2", status="stopped")
    night.call(window_service.create, window_request(name="other", **rule))
    with pytest.raises(Conflict, match=f"'web' also patches web2.*{when}"):
        night.add(name="second", window="other", select={"vmids": [101]})
    night.add(name="second", window="other", select={}, all=True, exclude={"tags": ["web"]})


def test_a_window_cannot_grow_into_another(night: ScheduledFleet) -> None:
    night.add()
    night.call(window_service.create, window_request(name="morning", cron="0 5 * * *"))
    night.add(name="second", window="morning")
    before = night.show()
    with pytest.raises(Conflict, match="'second'"):
        night.change_window(duration_seconds=7201)
    assert night.show() == before


def test_a_schedule_that_was_saved_after_the_check_is_seen(night: ScheduledFleet, now: datetime) -> None:
    request = schedule_request(name="second")
    _, revision = night.call(schedule_service.draft, "", request)
    night.add()
    with pytest.raises(Conflict, match="'web'"):
        night.database.write_now(lambda tx: schedule_service.create(tx, PERSON, request, now, revision))


def test_schedule_with_an_empty_selection_is_rejected(night: ScheduledFleet) -> None:
    with pytest.raises(ValidationFailed, match="no target fits"):
        night.add(select={"tags": ["wbe"]})
