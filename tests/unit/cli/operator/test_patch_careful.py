"""``patch --careful``, and what the released commands say of a broken guest and an unprotected schedule."""

import json
from collections.abc import Iterator
from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.fleet import status
from nanny_ops.cli.operator.patching import order, patch_now
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
from tests.fakes.troubled_fleet import TroubledFleet
from tests.support.operator_client import sign_in_as
from tests.support.tree import ROOT
from tests.unit.cli.operator.test_everyday import run

CRON = "patch --all --yes --quiet"


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> TroubledFleet:
    """Return a fleet in which time passes while a command watches."""
    simulated = TroubledFleet.behind(fleet, now, "shop", "blog")

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for seconds in (200, 400, 1200):
            simulated.run(seconds)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    for module in (status, patch_now, schedule):
        monkeypatch.setattr(module, "connect", order.connect)
    return simulated


@pytest.mark.parametrize("page", ["automation.md", "reference/cli.md"])
def test_the_manual_gives_cron_and_a_timer_the_tested_line(page: str) -> None:
    assert f"/usr/local/bin/nanny-ops {CRON}\n" in (ROOT / "docs" / page).read_text()


def test_cron_is_silent_if_only_the_guilty_update_is_missing(sim: TroubledFleet) -> None:
    sim.publish("libssl")
    sim.publish("shop-app", breaks=("shop",))
    done = run(CRON)
    assert (done.exit_code, done.output) == (0, "")
    assert sim.begun("apply").count("shop") == 2


def test_cron_fails_with_the_report_for_a_guest_that_an_earlier_patch_broke(sim: TroubledFleet) -> None:
    sim.leave("shop", "needs_repair")
    done = run(CRON)
    assert done.exit_code == 1
    assert "To repair: shop" in done.stdout


def test_a_named_guest_that_is_stopped_does_not_keep_the_other_unpatched(sim: TroubledFleet) -> None:
    sim.publish("libssl")
    sim.report("shop", status="stopped")
    done = run("patch shop blog --careful --yes --json")
    assert json.loads(done.stdout)["needs_attention"] is False
    assert sim.begun("apply") == ["blog"]


def test_a_dry_run_or_a_no_installs_nothing(sim: TroubledFleet) -> None:
    sim.publish("libssl")
    assert run("patch --all", "n\n").exit_code == 1
    assert run("patch --all --dry-run").stdout.count("libssl") == 2
    assert sim.begun("apply") == []


@pytest.mark.parametrize(
    "options",
    [
        "--careful",
        "shop --all",
        "--os debian --tag ''",
        "--cve CVE-2099-0001",
        "--tag ''",
        "--all --quiet",
        "shop --no-reboot --reboot always",
        "--all --accept-failure",
    ],
)
def test_options_that_do_not_go_together_are_refused(options: str) -> None:
    assert type(run(f"patch {options}").exception) is SettingsError


def test_a_named_guest_is_rolled_back_only_once_and_fails_the_command(sim: TroubledFleet) -> None:
    sim.without_downgrades().publish("libssl")
    sim.publish("shop-app", breaks=("shop",))
    done = run("patch shop --yes")
    assert (done.exit_code, sim.begun("apply")) == (14, ["shop"]), done.output
    assert "libssl" in done.stdout.partition("Pending:")[2]
    assert "shop-app" in done.stdout.partition("Held:")[2]


@pytest.mark.parametrize("options", ["", "--protect none", "--probe none", "--rollback never"])
def test_a_quiet_patch_of_a_named_guest_is_silent_if_it_succeeds(sim: TroubledFleet, options: str) -> None:
    sim.publish("libssl")
    done = run(f"patch blog --yes --quiet {options}")
    assert (done.exit_code, done.output, sim.begun("apply")) == (0, "", ["blog"])


def test_a_quiet_patch_fails_for_a_named_guest_that_an_earlier_patch_broke(sim: TroubledFleet) -> None:
    sim.leave("shop", "needs_repair")
    done = run("patch shop --yes --quiet")
    assert done.exit_code == 18
    assert "shop still needs repair" in done.output


def test_a_watched_schedule_names_a_broken_guest(sim: TroubledFleet, fleet: TestClient) -> None:
    sim.leave("shop", "needs_repair")
    fleet.post("/api/schedules", json={"name": "night", "time": "wed 02:00"}).raise_for_status()
    done = run("schedule run night --watch")
    assert done.exit_code == 1
    assert "Something needs attention." in done.stderr
    assert "Left broken: shop." in done.stderr


@pytest.mark.usefixtures("sim")
def test_an_unprotected_schedule_is_marked_in_each_list(fleet: TestClient) -> None:
    bare = {"policy": {"mode": "apply", "protect": "none"}}
    for body in (
        {"name": "careful", "time": "tue 02:00"},
        {"name": "hosts", "time": "wed 02:00", "select": {"kinds": ["host"]}, **bare},
        {"name": "bare", "time": "thu 02:00", "all": True, **bare},
    ):
        fleet.post("/api/schedules", json=body).raise_for_status()
    assert [one["name"] for one in fleet.get("/api/schedules").json()["items"] if one["unprotected"]] == ["bare"]
    assert sign_in_as(fleet, "viewer").get("/console/schedules").text.count("unprotected") == 1
    assert run("schedule list").output.count("unprotected") == 1
    assert "bare; 'nanny-ops schedule change" in run("status").stdout
