"""The texts of the HA status."""

from unittest.mock import Mock

import pytest

from nanny_ops.machine.drain import ha_status

ROWS = [
    {"type": "master", "node": "a", "status": "a (active, Mon Jan  5 02:00:00 2026) - static load CRS"},
    {"type": "fencing", "armed-state": "disarmed"},
    {"type": "lrm", "node": "a", "status": "a (maintenance mode, Mon Jan  5 02:00:00 2026)"},
    {"type": "lrm", "node": "c", "status": "c (maintenance, watchdog active, Mon Jan  5 02:00:00 2026)"},
    {"type": "lrm", "node": "b", "status": "b (unable to read lrm status)"},
    {"type": "service", "sid": "vm:100", "node": "a", "state": "migrate", "request_state": "started"},
    {"type": "service", "sid": "ct:101", "node": "a", "state": "ignored", "request_state": "ignored"},
    {"type": "service", "sid": "ct:102", "node": "a", "state": "stopped", "request_state": "stopped"},
]


def test_read_parses_master_and_node_modes() -> None:
    status = ha_status.read(Mock(get=lambda _path: ROWS))
    assert (status.master, status.modes) == (
        "active",
        {"a": ha_status.MAINTENANCE, "b": "unable to read lrm status", "c": "active"},
    )
    assert (status.disarmed, status.active_on("a"), status.busy) == (True, [100], [ROWS[5]])


MASTER = {"type": "master", "node": "a", "status": "a (active, Mon Jan  5 02:00:00 2026)"}


def risk(manager: str, *more: dict) -> str:
    rows = [{"type": "lrm", "node": "b", "status": f"b ({manager}, Mon Jan  5 02:00:00 2026)"}, *more]
    return ha_status.read(Mock(get=lambda _path: rows)).fencing_risk(["b"])


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("manager", "is_armed"),
    [
        ("active", True),
        ("idle", False),
        ("maintenance mode", True),  # 8.4 does not show the watchdog
        ("active, watchdog active", True),
        ("idle, watchdog standby", False),
        ("maintenance, watchdog active", True),
        ("maintenance mode, watchdog active", True),
        ("maintenance mode, watchdog standby", False),
        ("wait_for_agent_lock, watchdog standby", True),
        ("lost_agent_lock, watchdog standby", True),
        ("disarm mode, watchdog active", True),
        ("disarm mode, watchdog released", False),
        ("a state of a later release", True),
    ],
)
def test_a_watchdog_counts_as_armed_unless_its_manager_shows_that_it_is_not(manager: str, is_armed: bool) -> None:
    assert bool(risk(manager, MASTER)) is is_armed


@pytest.mark.safeguard
@pytest.mark.parametrize("manager", ["old timestamp - dead?, watchdog standby", "detected time drift!"])
def test_a_manager_with_an_outdated_status_counts_as_armed_while_ha_is_in_use(manager: str) -> None:
    ignored = {"type": "service", "sid": "ct:100", "state": "ignored", "request_state": "ignored"}
    assert [bool(risk(manager, *more)) for more in ([MASTER], [ignored], [])] == [True, True, False]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("state", "requested", "fencing", "is_risk"),
    [
        ("started", "started", "armed", True),  # the shutdown policy "migrate" would move it to the idle node
        ("stopped", "started", "armed", True),
        ("stopped", "stopped", "armed", False),
        ("freeze", "started", "disarming", True),
        ("freeze", "started", "disarmed", False),
    ],
)
def test_an_idle_node_is_at_risk_while_a_resource_can_move_to_it(state, requested, fencing, is_risk) -> None:
    resource = {"type": "service", "sid": "ct:100", "node": "a", "state": state, "request_state": requested}
    assert bool(risk("idle", resource, {"type": "fencing", "armed-state": fencing})) is is_risk
