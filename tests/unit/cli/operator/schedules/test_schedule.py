"""``schedule add`` with a time, against the app."""

import re
import shlex
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import update
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.cli.operator.schedules.schedule_option import name_and_time
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store import inventory_store, proxmox_store, storage_store
from tests.support.console_site import Reporter
from tests.support.operator_client import sign_in_as
from tests.support.tree import ROOT
from tests.unit.control.cluster_site import TEAM, guest
from tests.unit.control.snapshots.test_backup_storage import storage

Run = Callable[[str], Result]
ADDED = """\
The schedule patch-night was added. It runs every Saturday at 02:00 (America/Chicago).
- The next run is on Saturday, 2026-01-31, from 02:00 to 06:00.
- To patch: wiki (updates unknown).
- A reboot follows where the updates require it.
- No run report is sent, because no notification has the rule report; an admin can add one.
Each step: nanny-ops schedule preview patch-night
"""


@pytest.fixture
def run(fleet: TestClient, order_command: object, monkeypatch: pytest.MonkeyPatch, now: datetime) -> Run:
    """Return what types ``nanny-ops schedule``, for a node in Chicago with four running containers."""
    del order_command
    monkeypatch.setattr(schedule, "connect", order.connect)
    disk, bind = {"rootfs": "zfs:subvol-1-disk-0,size=8G"}, {"mp0": "/srv,mp=/srv"}
    bodies = {"wiki": disk, "files": disk | bind, "media": {"rootfs": "zfs:subvol-2-disk-0,size=900G"} | bind}

    def write(tx: Tx) -> None:
        node = proxmox_store.Node(
            "n1", TEAM, "c1", "c1", "pve1", "", 1, "9.0", {"timezone": "America/Chicago"}, "a1", now, now
        )
        proxmox_store.put(tx, node, known=False)
        tx.connection.execute(update(guests).where(guests.c.vmid.not_in([100, 102])).values(gone_at=now))
        tx.connection.execute(update(guests).values(body=disk))
        new = [guest(110 + n, name, "pve1", now, body=body) for n, (name, body) in enumerate(bodies.items())]
        inventory_store.add_guests(tx, new)
        storage_store.put(
            tx, [storage("local", 10, now), storage("zfs", 10, now, kind="zfspool", content="rootdir")], []
        )

    fleet.app.state.control.database.write_now(write)
    return lambda line: CliRunner().invoke(schedule.app, shlex.split(line))


def stored(fleet: TestClient, name: str) -> Any:
    return fleet.get(f"/api/schedules/{name}").json()


def test_the_example_of_the_manual(run: Run, fleet: TestClient) -> None:
    for vmid in (100, 110, 111, 112):
        dry = fleet.post("/api/patches", json={"agent_id": "a1", "vmid": vmid, "mode": "dry-run"}).json()["id"]
        Reporter(fleet).finish(dry, *(("curl", "openssl") if vmid < 112 else ()))
    page = (ROOT / "docs" / "schedules.md").read_text()
    line, shown = re.search(r"\$ nanny-ops schedule (add all-guests .*?)\n(.*?)```", page, re.DOTALL).groups()
    steps = run(f"{line} --preview").stdout.splitlines()[1:]
    assert "- A snapshot is taken: wiki and web1." in steps
    assert fleet.get("/api/windows").json()["total"] == 0
    assert run(line).stdout == shown
    assert run("preview all-guests").stdout.splitlines()[1:] == steps


def test_guests_without_updates_share_one_remark(run: Run, fleet: TestClient) -> None:
    for vmid in (110, 111):
        dry = fleet.post("/api/patches", json={"agent_id": "a1", "vmid": vmid, "mode": "dry-run"}).json()["id"]
        Reporter(fleet).finish(dry)
    assert (
        "To patch: wiki and files, with no updates at the last scan."
        in run("add sat 02:00 --guest 110,111 --ring 100%").stdout
    )


OFF = "--protect none --no-restart-services --recheck 0 --versions newest --after-failure wait"


def terms_of(fleet: TestClient, name: str) -> dict[str, Any]:
    found = stored(fleet, name)
    names = ("all", "rings", "versions", "after_failure", "recheck_minutes", "reboot")
    return {name: found[name] for name in names} | found["policy"] | {"optional_safeguards": None}


def test_careful_adds_the_safeguards_that_are_switched_off(run: Run, fleet: TestClient) -> None:
    run("add usual sun 02:00 --security-only --reboot never")
    run(f"add weekly sat 02:00 --security-only --reboot never --probe none {OFF}")
    assert stored(fleet, "weekly")["policy"]["protect"] == "none"
    assert run("change weekly --careful --versions newest").exit_code == 0
    assert terms_of(fleet, "weekly") == terms_of(fleet, "usual") | {"versions": "newest"}


def test_unset_returns_to_the_safe_default_and_keeps_the_rest(run: Run, fleet: TestClient) -> None:
    run("add usual sun 02:00")
    run("add weekly sat 02:00 --protect none --probe none --recheck 0 --ring 100% --no-restart-services")
    assert run("change weekly --unset protect,probe,recheck,ring").exit_code == 0
    assert terms_of(fleet, "weekly") == terms_of(fleet, "usual") | {"restart_services": False}


@pytest.mark.parametrize("path", ["select", "policy", "policy.mode", "name", "policy.nothing"])
def test_only_a_field_with_a_safe_default_can_be_reset(run: Run, fleet: TestClient, path: str) -> None:
    run("add weekly sat 02:00")
    assert fleet.put("/api/schedules/weekly", json={"reset": [path]}).status_code == 422


@pytest.mark.parametrize("option", ["--dry-run", "--preview"])
def test_a_dry_run_stores_nothing(run: Run, fleet: TestClient, option: str) -> None:
    assert "was not stored" in run(f"add weekly sat 02:00 {option}").stdout
    assert [fleet.get(f"/api/{noun}").json()["total"] for noun in ("schedules", "windows")] == [0, 0]
    run("add weekly sat 02:00")
    before = stored(fleet, "weekly")
    assert "was not stored" in run(f"change weekly --reboot never {option}").stdout
    assert stored(fleet, "weekly") == before


def test_a_named_window_has_the_zone_of_the_nodes_and_keeps_its_own(run: Run, fleet: TestClient) -> None:
    del run
    body = {"name": "shared", "cron": "sat 02:00", "duration_seconds": 3600}
    assert fleet.post("/api/windows", json=body).json()["time_zone"] == "America/Chicago"
    assert fleet.put("/api/windows/shared", json=body | {"time_zone": "UTC"}).json()["time_zone"] == "UTC"
    assert fleet.put("/api/windows/shared", json=body).json()["time_zone"] == "UTC"


def test_a_run_that_can_start_nothing_fails_unless_the_admin_has_excluded_its_guests(
    run: Run, fleet: TestClient
) -> None:
    run("add weekly sat 02:00 --guest wiki")
    database = fleet.app.state.control.database
    database.write_now(lambda tx: tx.connection.execute(update(guests).values(status="stopped")))
    done = run("run weekly --watch")
    assert (done.exit_code, "It is stopped" in str(done.exception)) == (1, True)
    database.write_now(lambda tx: tx.connection.execute(update(guests).values(status="running")))
    [wiki] = [row for row in fleet.get("/api/proxmox/guests").json()["items"] if row["name"] == "wiki"]
    fleet.put(f"/api/proxmox/guests/{wiki['id']}/exclusion", json={}).raise_for_status()
    done = run("run weekly --watch")
    assert (done.exit_code, "started nothing" in done.stdout) == (0, True), done.exception


def test_a_schedule_keeps_its_backups_until_somebody_chooses_otherwise(run: Run, fleet: TestClient) -> None:
    run("add weekly sat 02:00 --keep-backups")
    sent = {"name": "weekly", "time": "sat 02:00", "careful": True, "policy": {"security_only": True}}
    assert fleet.put("/api/schedules/weekly", json=sent).json()["policy"]["keep_backups"] is True
    assert run("change weekly --unset keep-backups").exit_code == 0
    assert stored(fleet, "weekly")["policy"]["keep_backups"] is False


def test_a_schedule_with_a_window_is_described_like_one_with_a_time(run: Run, fleet: TestClient) -> None:
    with_time = run("add web sat 02:00").stdout
    run("remove web")
    window = {"name": "saturday", "cron": "0 2 * * sat", "duration_seconds": 4 * 3600}
    fleet.post("/api/windows", json=window).raise_for_status()
    assert run("add web --window saturday").stdout == with_time
    assert "A reboot follows where the updates require it." in with_time


def test_options_win_and_a_schedule_with_a_window_has_the_same_defaults(run: Run, fleet: TestClient) -> None:
    run("add a 'mon 02:00' --tag web --reboot never --probe tcp:80 --duration 2h --time-zone UTC")
    own = stored(fleet, "a")
    assert (own["all"], own["reboot"], own["duration_seconds"], own["time_zone"]) == (False, "never", 7200, "UTC")
    assert [probe["kind"] for probe in own["policy"]["probes"]] == ["tcp", "services"]
    run("add b --window a --guest 110")
    assert "To patch: files" in run("add c --window a --guest 111 --careful").stdout
    run("add d tue 02:00 --scan-only")
    run("add e --window a --guest 112 --apply")
    found = [(row["policy"]["mode"], row["reboot"]) for row in (stored(fleet, name) for name in "bcde")]
    assert found == [("apply", "if-required"), ("apply", "if-required"), ("dry-run", "never"), ("apply", "never")]
    assert [stored(fleet, name)["policy"]["protect"] for name in "bce"] == ["prefer-snapshot"] * 3
    assert fleet.get("/api/overview").json()["scanning_schedules"] == ["d"]
    assert "uses the window 'a' too" in str(run("change a --time 'sun 03:00'").exception)


@pytest.mark.parametrize(
    "lines", [["add weekly {}"], ["add weekly sun 02:00 --time-zone UTC", "change weekly --time '{}'"]]
)
def test_a_time_that_has_passed_starts_nothing(run: Run, fleet: TestClient, now: datetime, lines: list[str]) -> None:
    *before, line = (line.format(f"{now - timedelta(hours=1):%a %H:%M}") for line in lines)
    for earlier in before:
        run(earlier)
    said = run(f"{line} --time-zone UTC --preview").stdout
    assert "has already passed" in said
    assert "begins at once" not in said
    run(f"{line} --time-zone UTC")
    run("change weekly --reboot never")
    assert (stored(fleet, "weekly")["last_run"]["state"], fleet.get("/api/rollouts").json()["total"]) == ("skipped", 0)
    run("run weekly")
    assert fleet.get("/api/rollouts").json()["total"] == 1


def test_a_change_of_the_time_keeps_the_rest(run: Run, fleet: TestClient, now: datetime) -> None:
    run("add weekly sun 02:00 --duration 2h --time-zone UTC --reboot never")
    assert "begins at once" in run(f"change weekly --time 'sat {now:%H:%M}' --preview").stdout
    assert stored(fleet, "weekly")["time"] == "sun 02:00"
    run(f"change weekly --time 'sat {now:%H:%M}' --guest 110")  # open now: it must not start with the old selection
    changed, (rollout,) = stored(fleet, "weekly"), fleet.get("/api/rollouts").json()["items"]
    assert (changed["duration_seconds"], changed["time_zone"], changed["reboot"]) == (7200, "UTC", "never")
    assert rollout["counts"] == {"pending": 1}
    fleet.post(f"/api/rollouts/{rollout['id']}/halt")
    assert "Nothing would be patched while earlier work is stopped" in run("preview weekly").stdout
    run("remove weekly")
    assert fleet.get("/api/windows").json()["total"] == 0


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("add weekly", "Give either a time"),
        ("add weekly sat 02:00 --window w", "Give either a time"),
        ("add weekly sat 25:00", "time: "),
        ("add weekly --window w --all --duration 2h", "goes with a time"),
        ("add weekly sat 02:00 --tag none", "no target fits"),
    ],
)
def test_a_refusal_stores_nothing(run: Run, fleet: TestClient, line: str, words: str) -> None:
    assert words in str(run(line).exception)
    assert fleet.get("/api/windows").json()["total"] == 0


@pytest.mark.parametrize(
    ("typed", "name", "time"),
    [
        ("weekly sat 02:00", "weekly", "sat 02:00"),
        ("sat 02:00", "patch-night", "sat 02:00"),
        ("'Mon..Fri 22:30'", "patch-night", "Mon..Fri 22:30"),
        ("saturday sat 02:00", "saturday", "sat 02:00"),
        ("nightly 02:00", "nightly", "02:00"),
    ],
)
def test_a_weekday_is_not_taken_for_the_name(typed: str, name: str, time: str) -> None:
    first, *rest = shlex.split(typed)
    assert name_and_time(first, rest) == (name, time)


def test_each_answer_begins_with_the_rhythm_and_a_misleading_name_gets_a_warning(run: Run, fleet: TestClient) -> None:
    console = sign_in_as(fleet, "operator")
    for line in ("add monthly sat 02:00 --preview", "add monthly sat 02:00", "preview monthly", "show monthly"):
        done = run(line)
        assert "every Saturday at 02:00 (America/Chicago)" in done.stdout.splitlines()[0]
        assert "To run monthly, give it the time 'sat *-1..7 02:00'" in done.stderr
    assert "every Saturday at 02:00" in console.get("/console/schedules").text
    page = console.get("/console/schedules/monthly").text
    assert "Runs <bdi>every Saturday at 02:00" in page, page
    assert "Its name says monthly" in page, page
    changed = run("change monthly --time 'sat *-1..7 02:00'")
    assert "on the first Saturday of each month at 02:00" in changed.stdout.splitlines()[0]
    assert "Its name says" not in changed.stderr


@pytest.mark.parametrize("until", ["2026-01-31T01:59", "2026-02-02"])
def test_a_pause_neither_undoes_a_skip_nor_moves_it_to_a_later_run(run: Run, until: str) -> None:
    run("add sat 02:00 --guest wiki")
    run("skip patch-night")
    paused = run(f"pause patch-night --until {until}")
    assert "The next run is on Saturday, 2026-02-07" in paused.stdout
    assert paused.stderr == ""


def test_a_token_that_may_not_read_can_pause(run: Run, fleet: TestClient) -> None:
    run("add sat 02:00 --guest wiki")
    token = fleet.post("/api/tokens", json={"name": "freeze", "scopes": ["patch"]}).json()["token"]
    fleet.headers["Authorization"] = f"Bearer {token}"
    assert fleet.get("/api/schedules/patch-night").status_code == 403
    assert "is paused" in run("pause patch-night").stdout


def test_a_shortened_pause_names_the_skip_that_it_ends(run: Run) -> None:
    run("add sat 02:00 --guest wiki")
    run("pause patch-night --until 2026-02-09")
    run("skip patch-night")
    assert re.search("2026-02-14.* is no longer skipped", run("pause patch-night --until 2026-02-02").stderr)


def test_a_schedule_is_added_steered_and_run_in_few_lines(run: Run) -> None:
    assert run("add sat 02:00 --guest wiki").stdout == ADDED
    assert [run(f"{verb} patch-night").stdout for verb in ("skip", "pause", "resume")] == [
        "The schedule patch-night skips one run. The next run is on Saturday, 2026-02-07, at 02:00.\n",
        "The schedule patch-night is paused. No run is planned.\n",
        "The schedule patch-night is resumed. The next run is on Saturday, 2026-02-07, at 02:00.\n",
    ]
    assert re.fullmatch(
        r"The run of patch-night has started.\nFollow it: nanny-ops rollout show rollout-\w{8} --watch\n",
        run("run patch-night").stdout,
    )
