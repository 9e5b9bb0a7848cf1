"""A month of schedules, and their feed."""

import icalendar

from nanny_ops.control.schedules import calendar, schedule_service
from tests.unit.control.schedules.site import DAY, ScheduledFleet


def test_past_and_future_in_month_and_feed(night: ScheduledFleet) -> None:
    night.change_window(blackouts={"dates": [{"start": "2026-02-03", "reason": "Sale; all day,\nreally"}]})
    night.add()
    night.run(2 * DAY)
    night.call(schedule_service.skip, "web")
    month = night.call(calendar.month, "", "", "")
    assert [entry.state for entry in month.entries] == ["closed", "skipped", "suppressed", *["planned"] * 25]
    assert len(night.call(calendar.month, "2026-01", "America/Chicago", "web").entries) == 2
    events = icalendar.Calendar.from_ical(night.call(calendar.feed, "")).events
    assert [event["STATUS"] for event in events[1:5]] == ["CONFIRMED", "CANCELLED", "CANCELLED", "CONFIRMED"]
    assert len({event["UID"] for event in events}) == 185


def test_too_many_entries_are_said_to_be_cut(night: ScheduledFleet) -> None:
    night.change_window(cron="* * * * *")
    night.add()
    assert night.call(calendar.month, "2026-02", "", "").truncated
