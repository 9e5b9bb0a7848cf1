"""What the losses say, who may read them, and the way back."""

import re
from contextlib import redirect_stderr
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import update

from nanny_ops.cli.node import main as node_main
from nanny_ops.cli.terminal import losses
from nanny_ops.control.admin import account
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.schema import METADATA
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.losses import copies, originals
from nanny_ops.control.losses import store as loss_store
from nanny_ops.control.windows import window_service
from nanny_ops.errors import NotFound, Unavailable
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.window import WindowRequest
from tests.support.form_fields import confirmed, question_of
from tests.support.operator_client import PASSWORD, click, csrf_of, sign_in_as
from tests.support.ports import free_port
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.losses.site import MAIL, Site

WEEK = ("schedule add week sat 02:00 --exclude-guest 100 --exclude vim", "window change week --blackout 2031-01-01")
ME = f"notification add me {MAIL} a@example.com"
REVOKE = {"method": "POST", "path": "/api/agents/a1/revoke"}


def definitions(site: Site) -> dict[Any, Any]:
    names = (
        "name",
        "request",
        "paused_until",
        "sealed",
        "rules",
        "enabled",
        "ssh_private_key",
        "password_hash",
        "role",
    )
    tables = {"schedules", "windows", "notification_targets", "teams", "users", "memberships"}
    return {key: [row.get(name) for name in names] for key, row in site.rows().items() if key[0] in tables}


@pytest.mark.parametrize(
    ("line", "lost"),
    [
        (
            "schedule remove week",
            {"excluded_targets": ["web1"], "excluded_packages": ["vim"], "blackouts": ["2031-01-01"]},
        ),
        ("schedule change week 03:30", {"days": []}),
        ("schedule change week --probe none", {"probes": ["services"]}),
        ("schedule change week --guest 101", {}),
        ("window change week --clear-blackouts", {"blackouts": ["2031-01-01"]}),
        ("notification change me --rule cves-monthly", {"rules": ["digest", "failures"]}),
        (f"notification change me {MAIL} b@example.com", {"recipients": ["a@example.com"]}),
        ("notification remove me", {"rules": ["digest", "failures"]}),
        ("team key --renew", {}),
        ("team key --renew --local", {}),
        ("user remove --email bob@example.com", {"account": ["bob@example.com"]}),
        ("team leave default --email bob@example.com", {"role": ["bob@example.com"]}),
    ],
)
def test_a_script_is_told_the_loss_and_a_way_back_that_works(site: Site, line: str, lost: dict[str, list[str]]) -> None:
    bob = "user add --email bob@example.com --role viewer --password-stdin"
    site.must(*WEEK, "schedule pause week", ME, "team key", bob, answer=PASSWORD)
    before = definitions(site)
    done = site.must(line)
    assert {loss.code: loss.names for loss in site.named if loss.code in lost} == lost
    assert not any(loss.text in done.stdout for loss in site.named)
    assert definitions(site) != before
    site.undo(done)
    assert definitions(site) == before


@pytest.mark.parametrize(
    ("made", "ended"),
    [
        ("hold add 'php*' --guest web1 --reason \"it's old\" --expires-at 2031-01-07", "hold remove 'php*'"),
        ("guest exclude web1 --reason vendor --until 2031-01-07", "guest include web1"),
        (
            "supply add small --type lxc_shape --currency EUR --hourly-rate 2 --cores 1 --memory-gib 2",
            "supply remove small",
        ),
        ("team add shop", "agent move pve1 --to shop --cluster"),
        (
            "certificate make --directory tls --group root --name a --name b",
            "certificate make --directory tls --group root --name a",
        ),
    ],
)
def test_the_printed_command_makes_the_same_again(site: Site, made: str, ended: str) -> None:
    first = site.must(made, ended)
    site.undo(first)
    assert site.must(ended).stderr == first.stderr


@pytest.mark.parametrize(
    ("line", "change"),
    [
        ("schedule change week 03:00", "Time: every Saturday at 02:00 (was: every day at 03:00)."),
        ("schedule change week --reboot never", "Reboot: if the updates require it (was: never)."),
        ("window change week --clear-blackouts", "Blackouts: 2031-01-01 (was: not set)."),
        (f"notification change me {MAIL} b@example.com", "To: a@example.com (was: b@example.com)."),
    ],
)
def test_an_undo_says_what_it_changes(site: Site, line: str, change: str) -> None:
    site.undo(site.must(*WEEK, ME, line))
    assert site.named[0].text.partition(". ")[2] == change


def test_no_undo_is_promised_if_the_copy_was_not_kept(
    site: Site, unknown_losses: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise Unavailable("The disk is full.")

    site.must(ME)
    monkeypatch.setattr(copies, "keep", fail)
    assert "To undo" not in site.must("notification remove me").stderr
    assert site.named[-1].code == "unknown"
    assert "The disk is full" in unknown_losses.pop()


def test_the_console_keeps_the_copy_after_the_yes(site: Site, console: TestClient) -> None:
    site.must(ME)
    asked = click(console, "/console/guests", "/console/notifications/me/remove")
    assert site.copies() == []
    confirmed(console, asked)
    assert [copy["name"] for copy in site.copies()] == ["me"]
    assert question_of(asked).endswith("To undo this, choose “Undo” on the next page.")


def test_the_console_names_the_object_in_the_heading(site: Site, console: TestClient) -> None:
    site.must(*WEEK, ME, "hold add vim --reason frozen")
    for path, heading in {
        "schedules/week": "Delete the schedule week?",
        "notifications": "Remove the notification me?",
        "holds": "Release the hold of vim?",
    }.items():
        page = console.get(f"/console/{path}").text
        action, inner = re.search(r'(?s)action="([^"]*/(?:delete|remove))"(.*?)</form>', page).groups()
        asked = console.post(action, data=dict(re.findall(r'hidden" name="(.*?)" value="(.*?)"', inner)))
        assert heading in re.sub(r"<[^>]*>", "", asked.text)


def test_one_click_removes_no_snapshot(site: Site, console: TestClient) -> None:
    site.add_snapshot()
    asked = click(console, "/console/guests", "/console/prunes", guest_id="guest-100")
    assert site.api.get("/api/orders", params={"kind": "prune"}).json()["items"] == []
    assert "1 snapshot" in question_of(asked)
    confirmed(console, asked)
    assert len(site.api.get("/api/orders", params={"kind": "prune"}).json()["items"]) == 1


def test_the_console_asks_again_if_the_losses_have_changed(site: Site, console: TestClient) -> None:
    site.must(WEEK[0])
    asked = click(console, "/console/guests", "/console/schedules/week/delete")
    site.must("schedule change week --exclude zsh")
    again = confirmed(console, asked)
    assert "zsh" in question_of(again)
    assert site.api.get("/api/schedules/week").status_code == 200
    confirmed(console, again)
    assert site.api.get("/api/schedules/week").status_code == 404


def test_the_list_tells_the_copies_of_an_object_apart(site: Site) -> None:
    site.must(WEEK[0], "schedule change week 03:00")
    change = "Time: every day at 03:00 (was: every Saturday at 02:00)."
    assert [copy["changes"] for copy in site.copies()] == [change]
    later = site.control.clock() + timedelta(seconds=1)
    site.control.clock = lambda: later
    site.must("schedule remove week")
    assert [copy["changes"] for copy in site.copies()] == ["Removed.", f"{change} Removed."]
    assert change in site.must("undo").stdout


def test_a_request_without_a_route_is_refused(site: Site) -> None:
    for method, path, status in (
        ("DELETE", "/api/schedule/week", 422),
        ("PATCH", "/api/schedules/week", 422),
        ("DELETE", "schedules/week", 422),
        ("POST", "/console/schedules/week/delete", 422),
        ("POST", "/api/schedules/week/pause?until=", 200),
    ):
        assert site.api.post("/api/losses", json={"method": method, "path": path}).status_code == status, path


def test_a_further_exclusion_is_not_called_a_replacement(site: Site) -> None:
    done = site.must("schedule add web sat 02:00", "schedule change web --exclude-guest web1")
    assert "The settings of the schedule web are changed." in done.stderr
    assert "replaced" not in done.stderr


def test_a_dry_run_names_no_copy(site: Site) -> None:
    assert "To undo: nanny-ops undo\n" in site.must(ME, "notification remove me --dry-run").stderr
    assert site.copies() == []


def test_an_undo_by_name_is_told_the_id(site: Site) -> None:
    site.must(ME, "notification remove me")
    command = site.named[0].undo
    refused = site.run("undo me")
    assert command in f"{refused.output} {refused.exception}"
    assert "[OPTIONS] [COPY]\n" in site.must("undo --help").stdout


def test_an_undo_takes_the_prefix_of_an_id(site: Site) -> None:
    site.must(ME, "notification remove me")
    assert "me is restored" in site.must(f"undo {site.copies()[0]['id'][:4]}").stdout


def test_a_final_loss_does_not_deny_the_undo_of_the_others() -> None:
    final = Loss(code="messages", text="Its log is deleted.", final=True)
    other = Loss(code="notification", text="It is deleted.", undo="nanny-ops undo 1")
    assert losing_acts.lines([final]) == ["Its log is deleted. This cannot be undone."]
    assert losing_acts.lines([other, final])[1] == "Its log is deleted. The undo below does not cover this."


def test_an_undo_can_be_undone(site: Site) -> None:
    done = site.must(*WEEK, "schedule change week sun 04:00")
    changed = definitions(site)
    site.undo(site.undo(done))
    assert definitions(site) == changed


@pytest.mark.safeguard
def test_asking_never_performs_the_act(site: Site) -> None:
    before = site.rows()
    assert "web1" in site.api.post("/api/losses", json=REVOKE).text
    assert site.rows() == before


@pytest.mark.safeguard
@pytest.mark.parametrize("answer", ["", "\n", "n\n"])
@pytest.mark.parametrize("line", ["reboot pve1", "reboot web1"])
def test_a_question_without_a_yes_changes_nothing(site: Site, line: str, answer: str) -> None:
    before = site.rows()
    done = site.run(f"{line} --no-wait", answer)
    assert "[y/N]" in done.stderr
    assert done.exit_code != 0
    assert site.rows() == before


def test_the_reboot_that_asks_can_be_forced(site: Site) -> None:
    order = site.must("reboot web1 --force --no-wait", answer="y\n").stdout.split()[-1]
    assert site.rows()["operations", order]["request"]["force"] is True


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("line", "cannot_ask", "code"),
    [
        ("agent revoke pve1", False, 0),
        ("reboot pve1", False, 1),
        ("agent revoke pve1", True, 1),
        ("schedule remove none", False, 1),
    ],
)
def test_a_dry_run_changes_nothing_and_fails_if_the_loss_is_unknown(
    site: Site, line: str, cannot_ask: bool, code: int
) -> None:
    site.cannot_ask, before = cannot_ask, site.rows()
    assert site.run(f"{line} --dry-run").exit_code == code
    assert site.rows() == before


def test_a_request_whose_loss_cannot_be_read_is_sent_with_a_warning(site: Site) -> None:
    site.cannot_ask = True
    site.must("agent revoke pve1")
    assert [loss.code for loss in site.named] == ["unknown"]
    assert site.rows()["agents", "a1"]["status"] == "revoked"


def token(site: Site, *scopes: str) -> dict[str, str]:
    """Return the header of a new token of the admin."""
    made = site.api.post("/api/tokens", json={"name": "-".join(scopes), "scopes": scopes, "team_id": TEAM})
    return {"Authorization": f"Bearer {made.raise_for_status().json()['token']}"}


@pytest.mark.parametrize(
    ("scope", "described"),
    [
        ("enrol", REVOKE),
        ("patch", {"method": "POST", "path": "/api/reboots", "body": {"agent_id": "a1"}}),
        ("patch", {"method": "DELETE", "path": "/api/proxmox/guests/guest-100/exclusion"}),
    ],
)
def test_losses_name_guests_only_to_a_token_that_may_read(site: Site, scope: str, described: dict[str, Any]) -> None:
    site.must("guest exclude web1 --reason 'web1 is old'")
    blind = site.api.post("/api/losses", json=described, headers=token(site, scope))
    assert blind.json()["losses"]
    assert "web1" not in blind.text
    assert "web1" in site.api.post("/api/losses", json=described, headers=token(site, scope, "read")).text


@pytest.mark.parametrize("path", ["/api/users/u1/end-left-behind", "/api/auth/second-factor/remove"])
def test_the_losses_of_an_account_need_the_scope_admin(site: Site, path: str) -> None:
    headers = token(site, "read", "enrol")
    assert site.api.post("/api/losses", json={"method": "POST", "path": path}, headers=headers).status_code == 403


def test_the_admin_of_a_team_sees_only_the_copies_of_its_own_accounts(site: Site) -> None:
    for name, role in (("own", "viewer"), ("shared", "viewer"), ("root", "admin")):
        site.must(f"user add --email {name}@example.com --role {role} --password-stdin", answer=PASSWORD)
    admin = sign_in_as(site.api, "operator")
    site.must("team add shop", "team join shop --email shared@example.com --role viewer")
    site.must(f"team join default --email operator@{TEAM}.example.com --role admin")
    site.must(*(f"user remove --email {name}@example.com" for name in ("own", "shared", "root")))
    ids = {copy["name"]: copy["id"] for copy in site.copies()}
    assert [copy["name"] for copy in admin.get("/api/saved-copies").json()["items"]] == ["own@example.com"]
    assert site.api.get("/api/saved-copies", headers=token(site, "read")).json()["items"] == []
    headers = {"X-CSRF-Token": csrf_of(admin, "/console/guests")}
    for name in ("shared@example.com", "root@example.com"):
        assert admin.post(f"/api/saved-copies/{ids[name]}/restore", headers=headers).status_code == 404
        assert ids[name] not in admin.post(f"/api/saved-copies/{name}/restore", headers=headers).text
    assert admin.post(f"/api/saved-copies/{ids['own@example.com']}/restore", headers=headers).status_code == 200


@pytest.mark.parametrize("line", ["agent revoke pve1 --yes", "reboot pve1 -y --no-wait"])
def test_a_command_without_a_question_accepts_yes(site: Site, line: str) -> None:
    done = site.run(line)
    assert done.exit_code == 0
    assert "web1" in site.named[0].names


def test_a_prune_by_age_and_count_says_that_either_limit_removes(site: Site) -> None:
    site.add_snapshot()
    aged = update(METADATA.tables["snapshots"]).values(made_at=site.control.clock() - timedelta(days=2))
    site.control.database.write_now(lambda tx: tx.connection.execute(aged))
    said = site.must("snapshot prune --older-than 1d --keep 3").stderr
    assert "older than 24 hours, or at any age if its guest has 3 newer ones." in said


def test_a_dry_run_and_a_refused_command_name_no_loss(site: Site) -> None:
    site.add_snapshot()
    for line in (
        "snapshot prune --keep 0 --dry-run",
        "patch --all --dry-run --no-wait",
        "schedule remove none",
        "team remove default",
    ):
        site.run(line)
        assert site.named == [], line


def test_a_copy_keeps_its_secrets_and_needs_the_role(site: Site) -> None:
    site.api.post("/api/notifications", json={"name": "hook", "url": "http://127.0.0.1:1/hidden"}).raise_for_status()
    assert "hidden" not in site.must("notification remove hook").output
    (copy,) = site.api.get("/api/saved-copies").json()["items"]
    assert copy["id"] in site.must("undo").stdout
    for role, team, status in (("operator", TEAM, 403), ("operator", "other", 404)):
        stranger = sign_in_as(site.api, role, team)
        assert stranger.get("/api/saved-copies").json()["items"] == []
        headers = {"X-CSRF-Token": csrf_of(stranger, "/console/guests")}
        assert stranger.post(f"/api/saved-copies/{copy['id']}/restore", headers=headers).status_code == status


def test_another_team_learns_no_loss_and_gets_no_copy(site: Site) -> None:
    site.must(*WEEK, ME, "guest exclude web1")
    stranger = sign_in_as(site.api, "operator", "other")
    for action in ("schedules/week/delete", "notifications/me/remove", "agents/a1/revoke", "guests/guest-100/include"):
        answer = click(stranger, "/console/guests", f"/console/{action}")
        assert (answer.status_code in {403, 404}, question_of(answer)) == (True, "")
    assert site.api.get("/api/saved-copies").json()["items"] == []


def test_a_copy_is_kept_once_and_expires(database: Database, now: datetime) -> None:
    root, request = (
        database.read_now(account.local),
        WindowRequest(name="sunday", cron="sun 02:00", duration_seconds=3600),
    )
    window = database.write_now(lambda tx: window_service.create(tx, root, request, now))
    (key,) = {database.write_now(lambda tx: copies.keep(tx, originals.Window.read(tx, window.id), now)) for _ in "12"}
    assert database.read_now(lambda tx: copies.read(tx, root, key, now + timedelta(days=29)))[1].name == "sunday"
    later = now + timedelta(days=31)
    with pytest.raises(NotFound):
        database.write_now(lambda tx: copies.restore(tx, root, key, later))
    assert database.write_now(lambda tx: loss_store.delete_old(tx, later)) == 1


@pytest.mark.parametrize(
    ("line", "action", "fields"),
    [
        ("schedule remove week", "schedules/week/delete", {}),
        ("snapshot prune --guest web1 --keep 0", "prunes", {"guest_id": "guest-100"}),
        ("notification change me --rule cves-monthly", "notifications/me", {"rules": "cves-monthly", "enabled": "on"}),
    ],
)
def test_the_console_asks_with_the_lines_of_the_command(
    site: Site, console: TestClient, line: str, action: str, fields: dict[str, str]
) -> None:
    site.add_snapshot()
    site.must(*WEEK, ME)
    asked = question_of(click(console, "/console/guests", f"/console/{action}", **fields))
    assert asked
    told = " ".join(site.must(line).stderr.splitlines())
    assert asked == re.sub(r"To undo: nanny-ops undo \w+", "To undo this, choose “Undo” on the next page.", told)


def test_a_restore_names_the_database_that_it_replaces(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in (("DATA_DIR", tmp_path / "other"), ("BACKUP_DIR", tmp_path / "backups"), ("PORT", free_port())):
        monkeypatch.setenv(f"NANNY_{name}", str(value))
    file = site.must("db upgrade", "db backup").stdout.split()[0]
    site.must("team add later --local")
    site.must(f"db restore {file} --force")
    assert [loss.code for loss in site.named] == ["database"]
    newest = Path(f"{site.named[0].names[0]}.before-restore").read_bytes()
    site.must(f"db restore {file} --force")
    assert (tmp_path / "other/nanny-ops.db.before-restore.1").read_bytes() == newest


def test_unregister_names_the_lost_identity(site: Site, tmp_path: Path) -> None:
    identity = tmp_path / "token.json"
    identity.write_text("{}")
    line = ["unregister", "--url", "http://127.0.0.1:1", "--token-path", str(identity), "--state-dir", str(tmp_path)]
    assert node_main.main([*line, "--yes"]) == 0
    assert not identity.exists()
    assert [loss.code for loss in site.named] == ["identity"]


def test_the_printed_command_acts_in_the_team_of_the_loss(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NANNY_TEAM", "")
    done = site.must("team add shop", "--team shop hold add vim --reason old", "--team shop hold remove vim")
    monkeypatch.setenv("NANNY_TEAM", "")  # --team has set it for this process
    site.undo(done)
    first, second = (row["team_id"] for key, row in site.rows().items() if key[0] == "package_exceptions")
    assert first == second != TEAM


def test_a_script_without_stderr_keeps_its_stdout(capsys: pytest.CaptureFixture[str]) -> None:
    with redirect_stderr(None), losses.announced([Loss(code="hold", text="The hold ends.")]):
        pass
    assert capsys.readouterr().out == ""


def test_a_prune_says_that_its_guest_needs_repair(site: Site) -> None:
    site.add_snapshot()
    line = "snapshot prune --keep 0 --guest web1"
    assert "needs repair" not in site.must(f"{line} --dry-run").stderr
    broken = {("c1", "lxc:100"): target_details.TargetDetails(condition=Condition(state="needs_repair"))}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(target_details, "at", lambda _tx, _team, place: broken[place])
        for command in (f"{line} --dry-run", line):
            assert "web1 needs repair, and loses the rollback" in site.must(command).stderr
