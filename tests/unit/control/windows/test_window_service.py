"""Stored windows: names, rights and events."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.windows import window_service
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.schedules.site import ScheduledFleet, window_request


@pytest.mark.parametrize("name", ["a/b", "..", "night ", "a\0", "a\nb"])
def test_invalid_names(night: ScheduledFleet, name: str) -> None:
    with pytest.raises(ValidationFailed, match="name: "):
        night.call(window_service.create, window_request(name=name))


@pytest.mark.parametrize(
    ("rights", "error"),
    [
        ({"roles": {TEAM: "viewer"}}, Forbidden),
        ({"scopes": ["read", "enrol"]}, Forbidden),
        ({"roles": {"other": "admin"}}, NotFound),
    ],
)
def test_removing_a_window_requires_operator_rights(
    night: ScheduledFleet, rights: dict[str, Any], error: type[Exception]
) -> None:
    with pytest.raises(error):
        night.database.write_now(lambda tx: window_service.remove(tx, replace(PERSON, **rights), "night", night.now))


def test_a_schedule_cannot_have_the_name_of_a_route(night: ScheduledFleet) -> None:
    with pytest.raises(ValidationFailed, match="reserved"):
        night.add(name="calendar")


def test_window_is_created_changed_and_deleted_with_conflict_checks(night: ScheduledFleet, now: datetime) -> None:
    night.add()
    key = night.show().window_id
    with pytest.raises(Conflict, match="already"):
        night.call(window_service.create, window_request())
    with pytest.raises(Conflict, match="'web' uses"):
        night.call(window_service.remove, "night")
    night.change_window()
    night.change_window(name="Nächte im Büro", cron="0 2 * * *")
    assert night.show().window == "Nächte im Büro"
    spans = night.database.read_now(lambda tx: window_service.current_and_next(tx, key, now))
    assert [span.start for span in spans] == [now, now + timedelta(days=1)]
    night.call(schedule_service.remove, "web")
    night.call(window_service.remove, key)
    assert night.told("window") == ["created", "changed", "deleted"]
    assert night.database.read_now(lambda tx: window_service.current_and_next(tx, key, now)) == (None, None)
