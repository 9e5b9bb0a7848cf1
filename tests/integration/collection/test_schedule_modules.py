"""The modules window, schedule and rollout in real runs: check mode, diff, a second run, and refusals."""

from collections.abc import Callable
from typing import Any

import pytest

from nanny_ops.protocol.text.clock import now
from tests.integration.collection.conftest import Ansible, task
from tests.integration.control.conftest import Agent, Server

FREEZE = (
    "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART;VALUE=DATE:20300107\r\nSUMMARY:Freeze\r\n"
    "END:VEVENT\r\nEND:VCALENDAR\r\n"
)
FAILS = {"ignore_errors": True}
#: A month that is far away, so that no window of these tests is open while they run.
MONTH = (now().month + 5) % 12 + 1


@pytest.fixture
def host(server: Server, enrol: Callable[..., Agent]) -> dict[str, Any]:
    """Return the options that select a new host."""
    agent = enrol(platform="debian")
    return {"select": {"agents": [agent.id]}, "team": "default"}


def test_window_and_schedule_modules_are_idempotent_and_pass_on_warnings(
    ansible: Ansible, host: dict[str, Any]
) -> None:
    window: dict[str, Any] = {"name": "night", "cron": f"0 2 1 {MONTH} *", "duration_seconds": 3600, "team": "default"}
    blackouts = {"dates": [{"start": "2031-12-24"}], "calendars": [{"content": FREEZE}]}
    schedule = {"name": "hosts", "window": "night", "mode": "apply", "reboot": "always", **host}
    more: dict[str, Any] = {"exclude": ["vim"], "rings": [{"percent": 10}], "paused_until": "2099-01-01T02:00+01:00"}
    run = ansible.play(
        [
            task("six fields", "window", check=True, **{**window, "cron": "0 0 2 * * *"}) | FAILS,
            task("too short", "window", check=True, **{**window, "duration_seconds": 3}),
            task("window checked", "window", check=True, **window, blackouts=blackouts),
            task("schedule checked", "schedule", check=True, **schedule),
            task("window made", "window", **window, blackouts=blackouts),
            task("window kept", "window", **window, blackouts=blackouts),
            task("window changed", "window", check=False, **window),
            task("schedule made", "schedule", **schedule, **more),
            task("change checked", "schedule", check=True, **schedule, paused=False),
            task("schedule kept", "schedule", **schedule, **more),
            task("schedule changed", "schedule", check=False, **schedule, paused=False),
            task("windows", "window_info", name="night", preview=2),
            task("schedules", "schedule_info", name="hosts", runs=1),
            task("schedule removed", "schedule", name="hosts", state="absent"),
            task("window removed", "window", name="night", state="absent"),
            task("window gone", "window", name="night", state="absent"),
        ],
        ANSIBLE_PIPELINING="true",
    )
    assert run.code == 0, run.said
    assert "unless it allows reboot" in str(run["schedule checked"].result.get("warnings")) + run.said
    assert "The window is open for 3s" in str(run["too short"].result.get("warnings")) + run.said
    unchanged = ["six fields", "window kept", "schedule kept", "windows", "schedules", "window gone"]
    assert [told.task for told in run.tasks if not told.changed] == unchanged
    assert run["six fields"].result["status"] == 422
    diff = run["window changed"].result["diff"]
    assert diff["before"].keys() - diff["after"].keys() == {"blackouts"}
    assert run["schedule made"].result["schedule"]["paused_until"] == "2099-01-01T01:00:00.000Z"
    assert run["change checked"].result["diff"] == run["schedule changed"].result["diff"]
    assert len(run["windows"].result["windows"][0]["occurrences"]) == 2
    (stored,) = run["schedules"].result["schedules"]
    assert (stored["state"], stored["policy"]["exclude"], stored["runs"]) == ("active", ["vim"], [])  # omitted, so kept


def test_one_task_creates_a_schedule_with_safe_defaults(ansible: Ansible, host: dict[str, Any]) -> None:
    night = {"name": "weekly", "time": f"*-{MONTH:02}-01 02:00", **host}
    run = ansible.play(
        [
            task("checked", "schedule", check=True, **night),
            task("open", "schedule", **night | {"time": "* * * * *", "paused": True}) | FAILS,
            task("made", "schedule", **night),
            task("kept", "schedule", **night),
            task("longer", "schedule", check=False, **night, duration_seconds=18_000),
            task("removed", "schedule", name="weekly", state="absent"),
            task("windows", "window_info", name="weekly"),
        ],
        ANSIBLE_PIPELINING="true",
    )
    assert run.code == 0, run.said
    assert run.changes() == ["checked", "made", "longer", "removed"]
    assert "A reboot follows where the updates require it." in run["checked"].result["preview"]
    assert "The maintenance window is open" in run["open"].result["msg"]
    made = run["made"].result["schedule"]
    assert (made["policy"]["probes"][0]["kind"], made["rings"][0]["canary"]) == ("services", True)
    assert run["longer"].result["schedule"]["duration_seconds"] == 18_000
    assert run["windows"].result["windows"] == []


def test_a_rollout_is_started_once_and_controlled_by_its_name(ansible: Ansible, host: dict[str, Any]) -> None:
    rollout = {"name": "january", "approvers": 1, "rings": [{"percent": 50}], **host}
    run = ansible.play(
        [
            task("checked", "rollout", check=True, **rollout) | {"register": "checked"},
            task("started", "rollout", **rollout),
            task("kept", "rollout", **rollout),
            task("other", "rollout", **rollout, security_only=True) | FAILS,
            task(
                "approved", "rollout", name="january", state="approved", plan_hash="{{ checked.plan.hash }}", wait=False
            ),
            task("paused", "rollout", check=False, name="january", state="paused"),
            task("waited", "rollout", **rollout) | FAILS,
            task("resumed", "rollout", name="january", state="resumed", wait=False),
            task("aborted", "rollout", name="january", state="aborted"),
            task("aborted before", "rollout", name="january", state="aborted"),
            task("shown", "rollout_info", name="january", details=True),
            task("again", "rollout", **rollout),
            task("ended", "rollout", name="january", state="aborted"),
        ],
        ANSIBLE_PIPELINING="true",
    )
    assert run.code == 0, run.said
    assert run.changes() == ["checked", "started", "approved", "paused", "resumed", "aborted", "again", "ended"]
    assert "a different policy; use a new name" in run["other"].result["msg"]
    assert run["paused"].result["diff"]["after"]["state"] == "paused"
    assert run["again"].result["rollout"]["id"] != run["started"].result["rollout"]["id"]
    assert run["waited"].how == "failed"
    assert "is paused" in run["waited"].result["msg"]
    (shown,) = run["shown"].result["rollouts"]
    assert (shown["state"], len(shown["targets"])) == ("aborted", 1)
    assert shown["targets"][0]["record"]["headline"]


def test_a_rollout_is_filled_in_by_the_control_plane(ansible: Ansible, host: dict[str, Any]) -> None:
    rollout = {"careful": False, "approvers": 1, "probes": [{"kind": "tcp", "port": 22}], **host}
    run = ansible.play(
        [
            task("checked", "rollout", check=True, **rollout),
            task("nameless", "rollout", state="paused") | FAILS,
            task("started", "rollout", name="february", **rollout),
            task("kept", "rollout", name="february", **rollout),
            task("aborted", "rollout", name="february", state="aborted"),
        ],
        ANSIBLE_PIPELINING="true",
    )
    assert run.code == 0, run.said
    assert run.changes() == ["checked", "started", "aborted"]
    assert run["checked"].result["plan"]["request"]["policy"]["undo_losses"]
    assert "Give 'name'" in run["nameless"].result["msg"]
    assert "No snapshot" not in run.said
