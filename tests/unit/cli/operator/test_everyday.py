"""``status``, ``updates``, ``patch GUEST`` and ``reboot GUEST`` against the app, whose agents are simulated."""

import html
import json
import re
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet import status, updates
from nanny_ops.cli.operator.investigations import investigation
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.notifications import report
from nanny_ops.cli.operator.patching import order, patch, patch_now, reboot
from nanny_ops.cli.operator.rollouts import rollout
from nanny_ops.cli.operator.support import short_id
from nanny_ops.cli.operator.support.name_lookup import find_agent
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound, SettingsError, Unreachable
from nanny_ops.lab.demo import demo_night, stage
from nanny_ops.protocol.patch_report import Protection, RemainingPackage, SavedEvidence, Step, Suspect, Watch
from nanny_ops.protocol.rehearsal import Rehearsal
from tests.fakes.simulated_fleet import SimulatedFleet

pytestmark = pytest.mark.usefixtures("sim")


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> SimulatedFleet:
    """Return a second cluster, in which time passes while a command watches."""
    control = fleet.app.state.control
    simulated = SimulatedFleet(control.database, now)
    simulated.by_vmid.update(dict.fromkeys(range(100, 110)))  # the numbers of the first cluster are taken
    simulated.add_cluster("home", ["n1"], {"shop": "", "wiki": "", "log": ""})
    control.clock = lambda: simulated.now

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(40):
            simulated.run(10)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    for module in (status, updates, patch, patch_now, reboot, investigation, report, rollout, short_id):
        monkeypatch.setattr(module, "connect", order.connect)
    return simulated


def run(line: str, answer: str = "") -> Any:
    return CliRunner().invoke(app, line, input=answer, prog_name="nanny-ops")


def test_patch_previews_confirms_and_then_patches_and_reboots(sim: SimulatedFleet) -> None:
    sim.machines["shop"].reboot_required = True
    done = run("patch 110", "y\n")
    assert done.exit_code == 0, (done.output, done.exception)
    assert "A snapshot may fail" in done.stderr, "its disks are not known"
    assert "A snapshot is taken" not in done.stderr
    assert "The snapshot of a successful patch stays for 72 hours." in done.stderr
    assert done.stderr.index("A reboot follows") < done.stderr.index("Patch 110 shop on n1 now?")
    assert "Patching.\nRebooting.\n" in done.stderr
    assert done.stdout.splitlines()[-4:] == [
        "110 shop on n1: 1 update installed; rebooted",
        "  Installed:  openssl (security)",
        "  Restarted:  the system (reboot)",
        "  Safeguards: snapshot taken; health check passed",
    ]
    assert [(job.machine.name, job.kind) for job in sim.jobs] == [("shop", kind) for kind in ("apply", "reboot")]
    terms = sim.jobs[0].order.request
    assert (terms["protect"], [probe["kind"] for probe in terms["probes"]]) == ("prefer-snapshot", ["services"])


LOG = SavedEvidence(subject="shop.service", kind="log", text="Starting shop\nNo module cart", line="No module cart")
BROKEN = {"evidence": [LOG], "suspects": [Suspect(name="shop", version="2.0", why="unit")]}
THREE = {"openssl": "3.0.2", "shop": "2.0", "tzdata": "2027a"}
ROLLED_BACK = {
    "outcome": "rolled_back",
    "packages": THREE,
    "reported": BROKEN
    | {
        "rolled_back": True,
        "watch": Watch(result="broken", reason="shop.service has failed."),
        "steps": [Step(name="watch", outcome="failed", reason="shop.service has failed.")],
    },
}
#: By case: what the guest does, the options, and all that ``patch shop --yes`` prints on stdout.
ENDINGS: dict[str, tuple[dict[str, Any], str, str]] = {
    "nothing to update": ({"outcome": "nothing_to_do", "packages": {}}, "", "110 shop on n1: nothing to update"),
    "patched": (
        {"packages": THREE, "reported": {"left": [RemainingPackage(name="nginx", why="held")]}},
        "",
        """\
110 shop on n1: 3 updates installed
  Installed:  openssl (security), shop, tzdata
  Pending:    nginx (held by the package manager)
  Safeguards: snapshot taken; health check passed""",
    ),
    "kept back": (
        {"reported": {"left": [RemainingPackage(name="media", why="kept_back", removes=["codec7"])]}},
        "",
        """\
110 shop on n1: 1 update installed
  Installed:  openssl (security)
  Pending:    media (would remove a package; a program may now be only partly updated)
  Safeguards: snapshot taken; health check passed
  Note:       the pending updates would remove codec7
  Action:     to accept the removal, run 'nanny-ops patch 110 --dist-upgrade --only media'""",
    ),
    "dry run": (
        {"packages": THREE},
        "--dry-run",
        """\
110 shop on n1: 3 updates pending, including 1 security update
package  from  to     security
openssl  1.0   3.0.2  yes
shop     1.0   2.0    no
tzdata   1.0   2027a  no""",
    ),
    "rolled back": (
        ROLLED_BACK,
        "--after-failure wait",
        """\
110 shop on n1: rolled back after a failed update
  Status:     restored to the snapshot from before the patch
  Failure:    before the rollback: shop.service has failed
  Log:        No module cart (shop.service)
  Cause:      shop 2.0 (possible: the failed service belongs to the package)
  Held:       shop 2.0, until a newer version is available
  Pending:    security updates undone by the rollback: openssl
  Data loss:  changes made since the snapshot were discarded
  Action:     check whether the guest received data during that time
              run 'nanny-ops patch shop --exclude shop' to install the other updates, \
except those that depend on a held version
Details: nanny-ops patch show ORDER""",
    ),
    "failed rehearsal": (
        {
            "outcome": "rehearsal_failed",
            "packages": {},
            "protection": Protection(),
            "reported": BROKEN
            | {
                "rehearsal": Rehearsal(
                    result="broken", reason="shop.service has failed.", versions=["shop=2.0", "tzdata=2027a"]
                )
            },
        },
        "--rehearse --after-failure wait",
        """\
110 shop on n1: the update failed in a rehearsal on a clone; nothing was changed
  Status:     unchanged: the updates broke a clone, and were not installed on the guest
  Failure:    on the clone: shop.service has failed
  Log:        No module cart (shop.service)
  Cause:      shop 2.0 (possible: the failed service belongs to the package)
  Held:       shop 2.0, until a newer version is available
  Action:     run 'nanny-ops patch shop --exclude shop --rehearse' to install the other updates, \
except those that depend on a held version
Details: nanny-ops patch show ORDER""",
    ),
    "failed reboot": (
        {"reboot_required": True, "reboot_outcome": "refused"},
        "",
        """\
110 shop on n1: updated, but the reboot failed
  Status:     the node's policy or a rule forbids the task, or only allows it at other times
  Installed:  openssl (security)
  Pending:    a reboot is required
  Safeguards: snapshot taken; health check passed
  Action:     the reason names the rule, or the next time that is allowed
              reboot to activate the updates
Details: nanny-ops patch show ORDER""",
    ),
}


@pytest.mark.parametrize("case", ENDINGS)
def test_patch_prints_each_fact_of_its_result_once(sim: SimulatedFleet, case: str) -> None:
    fault, options, expected = ENDINGS[case]
    vars(sim.machines["shop"]).update(fault)
    done = run(f"patch shop --yes {options}")
    assert re.sub(r"patch-[0-9a-f]{8}$", "ORDER", done.stdout.rstrip()) == expected, done.output
    assert "rolled back" not in done.stderr


def test_patch_show_begins_with_the_order_and_keeps_the_lines_of_a_saved_log(sim: SimulatedFleet) -> None:
    vars(sim.machines["shop"]).update(ROLLED_BACK)
    command = run("patch shop --yes --after-failure wait").stdout.splitlines()[-1].removeprefix("Details: nanny-ops ")
    shown = run(command).stdout
    (why,) = [row["why"] for row in json.loads(run("updates --json").stdout) if row["name"] == "shop"]
    assert why.endswith("Its last patch was rolled back: shop.service has failed.")
    assert shown.startswith("order  ")
    assert shown.count("shop.service has failed") == 1
    assert re.search(r"\nsays +Starting shop\n +No module cart\n", shown), shown
    assert json.loads(run(f"{command} --json").stdout)["report"]["evidence"][0]["text"] == LOG.text


@pytest.mark.parametrize("verb", ["patch", "reboot"])
def test_patch_and_reboot_place_no_order_without_confirmation(fleet: TestClient, verb: str) -> None:
    assert run(f"{verb} shop", "n\n").exit_code == 1
    for line in (f"{verb} shop", f"{verb} shop --json"):
        assert "--yes" in str(run(line).exception)
    assert fleet.get("/api/orders").json()["total"] == 0


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ({"outcome": "rolled_back"}, 14),
        ({"outcome": "refused"}, 11),
        ({"reboot_required": True, "reboot_outcome": "refused"}, 13),
        ({"reboot_required": True, "reboot_outcome": "unknown"}, 17),
    ],
)
def test_a_failure_has_its_exit_code_and_leaves_nothing_open(
    fleet: TestClient, sim: SimulatedFleet, fault: dict[str, Any], code: int
) -> None:
    vars(sim.machines["wiki"]).update(fault)
    done = run("patch --yes wiki --json")
    assert (done.exit_code, json.loads(done.stdout)["state"]) == (code, "failed")
    assert [item["state"] for item in fleet.get("/api/rollouts").json()["items"]] == ["completed"]


@pytest.mark.parametrize(
    ("result", "code", "words"),
    [("degraded", 18, "a service failed"), ("unknown", 17, "the health check could not run")],
)
def test_headline_and_exit_code_of_a_patch_follow_its_verdict(
    sim: SimulatedFleet, result: str, code: int, words: str
) -> None:
    sim.machines["shop"].reported = {"watch": Watch(result=result, reason="The page gives status 502.")}
    done = run("patch shop --yes")
    assert done.exit_code == code
    assert done.stdout.splitlines()[0] == f"110 shop on n1: updated, but {words}"
    assert "health check passed" not in done.stdout
    assert done.stdout.count("status 502") == 1


def test_patch_takes_several_guests_and_exits_with_the_worst_code(fleet: TestClient, sim: SimulatedFleet) -> None:
    sim.machines["wiki"].outcome = "rolled_back"
    done = run("patch shop wiki 110 --after-failure wait", "y\n")
    assert "Patch 110 shop on n1 and 111 wiki on n1 now?" in done.stderr
    assert (done.exit_code, [job.machine.name for job in sim.jobs if job.kind == "apply"]) == (14, ["shop", "wiki"])
    ends = [line for line in done.stdout.splitlines() if line[:3].isdigit()]
    assert ends == ["110 shop on n1: 1 update installed", "111 wiki on n1: rolled back after a failed update"]
    assert [item["state"] for item in fleet.get("/api/rollouts").json()["items"]] == ["completed"]
    assert [row["name"] for row in json.loads(run("patch shop,wiki --dry-run --json").stdout)] == ["shop", "wiki"]


def test_patch_with_start_stopped_protects_the_stopped_guest(fleet: TestClient) -> None:
    assert run("patch db1 --start-stopped --yes --no-wait").exit_code == 0
    policy = fleet.get("/api/rollouts").json()["items"][0]["request"]["policy"]
    assert (policy["start_stopped"], policy["protect"]) == (True, "prefer-snapshot")


def test_the_question_about_last_night_gets_the_report(fleet: TestClient) -> None:
    def ask() -> str:
        thread = fleet.post("/api/tools/last_report", json={})
        return str(thread.raise_for_status().json()["summary"])

    assert "no patch run yet" in ask()
    run("patch shop wiki --yes")
    assert 'Patch run "shop, wiki": 2 guests updated' in ask()


def test_the_report_after_a_single_patch_is_that_of_the_patch() -> None:
    run("patch shop wiki --yes")
    assert run("patch 112 --yes").exit_code == 0
    newest = run("report")
    assert newest.stdout.startswith('Patch run "log": '), newest.output
    assert "--last-run shows" in newest.stderr, newest.output
    assert run("report --last-run").stdout.startswith('Patch run "shop, wiki": 2 guests updated')


def test_a_dry_run_does_not_say_that_it_patches() -> None:
    assert run("patch shop --dry-run").stderr == "Checking for updates.\n"


def test_a_lost_connection_is_no_success(monkeypatch: pytest.MonkeyPatch) -> None:
    def watch(*_: Any) -> None:
        raise Unreachable

    monkeypatch.setattr(Client, "watch", watch)
    done = run("patch shop --yes")
    assert done.exit_code == 17
    assert "The result is unknown" in done.stderr


@pytest.mark.parametrize(
    ("line", "kind", "code"),
    [("shop --dry-run", "dry-run", 0), ("shop --yes --no-reboot", "apply", 9), ("n1 --yes", "apply", 9)],
)
def test_patch_does_not_reboot_on_dry_run_with_no_reboot_or_for_a_node(
    sim: SimulatedFleet, line: str, kind: str, code: int
) -> None:
    for machine in sim.machines.values():
        machine.reboot_required = True
    assert run(f"patch {line}").exit_code == code, "a pending reboot needs attention"
    assert [(job.machine.name, job.kind) for job in sim.jobs] == [(line.split()[0], kind)]


@pytest.mark.parametrize(
    ("line", "kind", "said"),
    [
        ("patch 999", NotFound, "no guest or host '999'"),
        ("reboot pve4", NotFound, "see 'nanny-ops guest list' and 'nanny-ops agent list'. Did you mean 'pve"),
        ("patch db1", Conflict, "start it, or add --start-stopped"),
        ("patch shop db1", Conflict, "db1 is skipped: The guest is not running"),
        ("patch shop n1", SettingsError, "Name several guests, or one host."),
        ("patch far", Conflict, "pve3"),
        ("patch backup", NotFound, "'backup'"),
        ("patch lsit", SettingsError, "Did you mean 'nanny-ops patch list'?"),
    ],
)
def test_unknown_or_unusable_target_is_rejected(line: str, kind: type[Exception], said: str) -> None:
    error = run(f"{line} --yes").exception
    assert type(error) is kind, error
    assert said in str(error), error


def test_guest_named_like_a_subcommand_needs_patch_now(sim: SimulatedFleet) -> None:
    assert run("patch log").exit_code == 2
    assert run("patch now log --yes --no-wait").stdout.startswith("rollout-")


def test_reboot_waits_for_the_end_and_warns_of_the_guests_of_a_node(sim: SimulatedFleet) -> None:
    assert "3 running guests stop with it" in run("reboot n1", "n\n").stderr
    sim.machines["wiki"].reboot_outcome = "unknown"
    assert [run(f"reboot {name} --yes").exit_code for name in ("shop", "wiki")] == [0, 1]
    assert sim.begun("reboot") == ["shop", "wiki"]


def test_the_reboot_of_a_node_names_the_guests_that_stay_off(sim: SimulatedFleet, fleet: TestClient) -> None:
    assert "off afterwards" not in run("reboot n1", "n\n").stderr, "onboot is not known"
    sim.report("shop", body={"onboot": False, "ha_state": ""})
    sim.report("wiki", body={"onboot": False, "ha_state": "started"})
    sim.report("log", body={"onboot": True, "ha_state": ""})
    warning = "Without onboot or HA, 1 guest stays off afterwards: shop."
    assert warning in run("reboot n1", "n\n").stderr
    with order.connect() as client:
        body = {"agent_id": find_agent(client, "n1")["agent_id"]}
    assert warning in fleet.post("/api/losses", json={"method": "POST", "path": "/api/reboots", "body": body}).text


def test_investigate_needs_no_question() -> None:
    assert json.loads(run("investigate shop --json").stdout)["target"] == "lxc:110"


def test_status_and_console_show_the_same_attention_items(fleet: TestClient, sim: SimulatedFleet) -> None:
    sim.machines["wiki"].outcome = "rolled_back"
    run("patch wiki --yes")
    shown, page = run("status").stdout, html.unescape(fleet.get("/console").text)
    titles = [item["title"] for item in json.loads(run("status --json").stdout)["attention"]]
    assert "wiki: rolled back after a failed update" in titles
    assert [title for title in titles if title not in page or title not in shown] == []
    assert " of 3 healthy" in shown
    assert "'nanny-ops schedule add'" in shown


def test_status_names_a_failure_once_and_until_it_is_repaired(sim: SimulatedFleet) -> None:
    def about_wiki() -> list[str]:
        titles = (item["title"] for item in json.loads(run("status --json").stdout)["attention"])
        return [title for title in titles if "wiki" in title or "Rollout" in title]

    sim.machines["wiki"].outcome = "rolled_back"
    run("patch wiki --yes")
    assert about_wiki() == ["wiki: rolled back after a failed update"]
    sim.machines["wiki"].outcome = "ok"
    run("patch wiki --yes")
    assert about_wiki() == []


def test_status_shows_the_next_scheduled_run(fleet: TestClient) -> None:
    window = {"name": "night", "cron": "0 2 * * sat", "duration_seconds": 3600, "time_zone": "Asia/Tokyo"}
    fleet.post("/api/windows", json=window).raise_for_status()
    schedule = {"name": "weekly", "window": "night", "all": True, "policy": {"mode": "dry-run"}}
    fleet.post("/api/schedules", json=schedule).raise_for_status()
    (line,) = [line for line in run("status").stdout.splitlines() if "next run" in line]
    assert " Fri " in line
    assert "17:00 UTC (weekly" in line, "all times of status are in UTC"


def test_updates_lists_without_a_verb() -> None:
    listed = run("updates --json").stdout
    assert "shop" in listed
    assert run("updates list --json").stdout == listed


def test_a_rollout_answers_with_its_state_its_failures_and_the_next_command(
    fleet: TestClient, sim: SimulatedFleet
) -> None:
    def said(line: str) -> str:
        return re.sub(r"rollout-[0-9a-f-]+", "ID", run(f"rollout {line}").stdout)

    def start(name: str, guest: str) -> None:
        body = {"name": name, "select": {"names": [guest]}, "policy": {"mode": "apply"}, "after_failure": "wait"}
        fleet.post("/api/rollouts", json=body | {"recheck_minutes": 0}).raise_for_status()

    vars(sim.machines["shop"]).update(ROLLED_BACK)
    start("May", "shop")
    said("pause May")
    assert said("resume May").splitlines()[-1] == "Follow it: nanny-ops rollout show ID --watch"
    state, cause, command, *_ = said("show May --watch").splitlines()[-7:]
    assert (state, command) == ("May is halted: 1 failed.", "Continue: nanny-ops rollout retry ID")
    assert "Cause: shop 2.0" in cause
    assert said("abort May") == "ID is aborted: 1 failed.\n  Aborted by op@example.com.\n"
    start("June", "wiki")
    assert said("show June --watch").splitlines() == [
        "running: Ring canary: 1 running.",
        "June is completed: 1 succeeded.",
        "Report: nanny-ops report ID",
    ]


def test_reboot_prints_one_line() -> None:
    assert run("reboot shop --yes").stdout == "110 shop on n1: rebooted.\n"


@pytest.mark.parametrize(
    ("route", "scope"), [("rollouts/plan", "patch"), ("enrollment-tokens", "enrol"), ("notifications", "admin")]
)
def test_a_reading_token_is_told_the_scope_that_helps(fleet: TestClient, route: str, scope: str) -> None:
    token = fleet.post("/api/tokens", json={"name": "reader", "scopes": ["read"]}).json()["token"]
    answer = fleet.post(f"/api/{route}", json={}, headers={"Authorization": f"Bearer {token}"})
    assert answer.status_code == 403
    assert f"with the scope {scope}." in answer.text


def test_the_demo_follows_only_its_own_work(
    sim: SimulatedFleet, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stage, "PAUSE", 0)
    monkeypatch.setattr(stage, "TIMEOUT", 20)
    token = fleet.post("/api/tokens", json={"name": "demo", "scopes": ["admin"]}).json()["token"]
    monkeypatch.setitem(fleet.headers, "Authorization", f"Bearer {token}")  # a session would expire
    demo = stage.Stage(Path(), "", fleet, "", "", mock.Mock(check=lambda: sim.run(10)))
    demo.post("/api/windows", {"name": "far", "at": "2045-01-01T02:00", "duration_seconds": 7200})
    for name, vmid in ((demo_night.SCHEDULE, 110), ("users", 112)):
        sim.run()
        terms = {"window": "far", "policy": {"mode": "apply"}, "select": {"vmids": [vmid]}}
        demo.post("/api/schedules", {"name": name, **terms})
        demo.post(f"/api/schedules/{name}/run", {})
    assert [bool(one["finished_at"]) for one in demo.items("/api/rollouts")] == [False, True]
    assert demo_night._Progress(demo).tell()
    users = run("patch wiki --careful --yes --no-wait").stdout.strip()
    agents = {agent["hostname"]: agent["agent_id"] for agent in demo.items("/api/agents")}
    own = demo.post("/api/orders", {"kind": "reboot", "agent_id": agents["n1"], "vmid": 110})["id"]
    demo.wait_for_orders("the reboot", [own])
    assert [demo.get(f"/api/orders/{one}")["status"] for one in (own, users)] == ["completed", "running"]
    assert run(f"report {demo_night.SCHEDULE}").stdout.startswith('Patch run "demo": ')
