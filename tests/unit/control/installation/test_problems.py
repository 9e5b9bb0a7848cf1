"""Each problem has its cause and a command, and goes when that command is run as it is printed."""

import re
from datetime import timedelta
from pathlib import Path

import pytest

from nanny_ops.cli.operator.server.certificate import CertificateDirectory
from nanny_ops.control.admin import backup
from nanny_ops.control.agents.store import agent_store, metrics_store, policy_store
from nanny_ops.control.db import database
from nanny_ops.control.installation.checks import agents, certificates, control_plane
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.protocol.agents.version import MIN_AGENT_TEXT
from tests.support import run_tasks, typed_command
from tests.unit.control.fleet.site import TEAM
from tests.unit.control.installation.conftest import Forgotten


def refusal(home: Forgotten, vmid: int) -> str:
    answer = home.api.post("/api/rollouts", json={"policy": {"mode": "apply"}, "select": {"vmids": [vmid]}})
    assert answer.is_client_error
    assert "change the selection" not in answer.text
    return answer.text


def alone(home: Forgotten, name: str, agent_id: str = "") -> str:
    """Let a node outside a cluster report, by a new agent unless one is given."""
    home.nodes, home.ids, home.guests = [name], {}, {}
    home.add(700, name)
    agent_id = agent_id or home.register(name, home.token())
    body = home.report(name, cluster=None)
    home.tell(agent_id, name, cluster=None, nodes=[body["nodes"][0] | {"node_id": 0, "guests": [700]}])
    return agent_id


def test_a_node_that_was_off_for_months_needs_only_the_join_line(home: Forgotten) -> None:
    home.dead, former = {"pve2"}, home.ids["pve2"]
    assert home.later(days=89) == []
    assert "Its node is offline" in refusal(home, 902)
    assert home.later(days=2) == ["agent_locked_out"]
    assert home.problems()["agent_locked_out"].detail in refusal(home, 902)
    home.dead, home.ids["pve2"] = set(), home.register("pve2", home.token())
    home.later(minutes=1)
    assert home.problems() == {}
    assert home.api.get(f"/api/agents/{former}").json()["status"] == "revoked"
    assert home.runner(902) == home.ids["pve2"]


def test_a_token_that_proxmox_refuses_is_the_reason_of_the_run(home: Forgotten) -> None:
    agent_id = alone(home, "single")
    facts = [{"section": "resources", "state": "forbidden", "reason": "The API token is not accepted."}]
    nothing = {"nodes": [], "lxc": [], "guests": None, "usage": [], "node_usage": []}
    for _ in range(2):
        home.tell(agent_id, "single", cluster=None, facts=facts, **nothing)
    detail = home.problems()["agent_without_access"].detail
    assert "token is not accepted" in detail
    assert detail in refusal(home, 700)


@pytest.mark.parametrize("code", ["agent_replaced", "agent_node_left"])
def test_the_agent_of_a_reinstalled_or_removed_node_is_to_be_revoked(home: Forgotten, code: str) -> None:
    del home.ids["pve2"]
    home.later(hours=1)
    assert list(home.problems()) == ["agent_silent"]
    if code == "agent_replaced":
        home.ids["pve2"] = home.register("pve2", home.token())
    else:
        home.nodes.remove("pve2")
    home.later(minutes=1)
    home.follow(code, "agent revoke")
    assert home.problems() == {}


def test_a_node_whose_agent_was_revoked_is_a_problem_until_it_has_one(home: Forgotten) -> None:
    home.decide("revoke", home.ids.pop("pve2"))
    home.later(minutes=5)
    assert home.problems()["node_without_agent"].title == "Node pve2 has no agent"
    assert "nanny-ops join" in refusal(home, 902)
    home.ids["pve2"] = home.register("pve2", home.token())
    home.live()
    assert home.problems() == {}


@pytest.mark.parametrize(("name", "shown"), [("cellar", "cellar"), ("pve2", "attic")], ids=["free", "taken"])
def test_a_renamed_node_loses_its_old_name(home: Forgotten, name: str, shown: str) -> None:
    agent_id = alone(home, name, alone(home, "attic"))
    assert home.stored_nodes()["attic"].gone_at is not None
    assert home.api.get(f"/api/agents/{agent_id}").json()["hostname"] == shown
    body = {"policy": {"mode": "dry-run"}, "select": {"agents": ["attic"], "kinds": ["lxc"]}}
    assert [one["agent_id"] for one in run_tasks.start(home.api, body)[1]] == [agent_id]


def test_a_new_name_is_no_evidence_for_a_node_of_a_cluster(home: Forgotten) -> None:
    nodes, ids, guests = home.nodes, home.ids, home.guests
    agent_id = alone(home, "pve3", alone(home, "attic"))
    home.nodes, home.ids, home.guests = nodes, ids, guests
    home.later(hours=2)
    home.tell(agent_id, "pve3")
    assert home.runner(903) is None
    home.follow("agent_duplicate", "agent confirm")
    home.tell(agent_id, "pve3")
    assert home.runner(903) == agent_id


def test_only_the_last_reading_of_a_disk_counts(home: Forgotten) -> None:
    statement = metrics_store.insert_statement(on_sqlite=home.database.sqlite)
    row = dict.fromkeys(("cpu_usage", "memory_used", "memory_total", "load_avg_1"), 0)
    row |= {"agent_id": home.ids["pve1"], "team_id": next(iter(TEAM))}
    for free, total, codes in ((1, 20, ["agent_disk"]), (10, 20, []), (50, 1000, [])):
        home.now += timedelta(seconds=30)
        body = metrics_store.packed(b'{"disk_free": %d, "disk_total": %d}' % (free << 30, total << 30))
        row |= {"at": home.now, "received_at": home.now, "disk_usage": 100 - 100 * free / total, "body": body}
        home.database.write_now(lambda tx, row=row: tx.connection.execute(statement, row).close())
        assert list(home.problems()) == codes


def test_an_agent_below_the_minimum_is_announced_once_an_upgrade_would_have_ended(home: Forgotten) -> None:
    home.database.write_now(lambda tx: agent_store.change(tx, home.ids["pve2"], version="0.9.0"))
    problem = home.problems()["agents_outdated"]
    assert "Nothing is scanned or patched on pve2 (0.9.0)" in problem.cause
    assert "'nanny-ops join'" in problem.detail
    assert (home.later(minutes=1), home.later(minutes=5)) == ([], [])
    assert home.later(minutes=5) == ["agents_outdated"]


def test_an_agent_that_is_only_older_than_the_control_plane_is_announced_after_a_week(
    home: Forgotten, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(agents, "__version__", "99.0.0")
    home.database.write_now(lambda tx: agent_store.change(tx, home.ids["pve2"], version=f"{MIN_AGENT_TEXT}.0"))
    assert "The fixes of 99.0.0 are missing on" in home.problems()["agents_outdated"].cause
    assert (home.later(minutes=1), home.later(days=8)) == ([], ["agents_outdated"])


def test_a_newer_agent_asks_for_an_upgrade_of_the_control_plane(home: Forgotten) -> None:
    home.database.write_now(lambda tx: agent_store.change(tx, home.ids["pve2"], version="99.0.0"))
    assert home.problems()["agents_newer"].advice == "Upgrade the control plane."


def test_an_old_version_of_the_control_plane_is_announced(home: Forgotten) -> None:
    assert home.later(days=364) == []
    assert home.later(days=8) == ["version_old"]


def test_the_command_for_a_new_mail_password_keeps_the_account(home: Forgotten) -> None:
    home.run("notification add me --mail a@example.com,b@example.com --server 127.0.0.1:9 --user c@example.com", "old")

    def url() -> str:
        return home.database.read_now(
            lambda tx: notification_target.endpoint_of(tx, notification_store.of_teams(tx, TEAM)[0]).url
        )

    before, key = url(), home.api.get("/api/notifications/me").json()["id"]
    home.database.write_now(lambda tx: notification_target.record_test(tx, key, "Refused.", home.now))
    home.follow("destination_fails", "notification change", "new")
    assert url() == before.replace(":old@", ":new@") != before


def test_the_command_for_a_refused_recipient_needs_the_correct_address(home: Forgotten) -> None:
    home.run("notification add me --mail a@example.com,b@example.com --server 127.0.0.1:9")
    key = home.api.get("/api/notifications/me").json()["id"]
    home.database.write_now(lambda tx: notification_target.record_test(tx, key, "No.", home.now, ["b@example.com"]))
    (line,) = re.findall(r"'nanny-ops (notification change [^']*)'", home.problems()["destination_fails"].detail)
    assert typed_command.typed(line, "").exit_code != 0
    home.run(line.replace("ADDRESS", "c@example.com"))
    assert home.api.get("/api/notifications/me").json()["recipients"] == ["a@example.com", "c@example.com"]


def test_a_forgotten_pause_and_a_report_for_nobody(home: Forgotten) -> None:
    home.run("schedule add weekly sat 02:00 --time-zone UTC")
    home.later(days=40)  # the time before the pause does not count
    home.run("schedule pause weekly")
    home.run("notification add me --mail a@example.com --server 127.0.0.1:9")
    home.run("notification change me --disable")
    assert list(home.problems()) == ["no_destination"]
    home.later(days=31)
    home.follow("schedule_paused", "schedule resume")
    home.follow("no_destination", "notification change")
    assert home.problems() == {}


def test_a_schedule_whose_rule_has_run_out(home: Forgotten) -> None:
    rule = f"FREQ=DAILY;BYHOUR=2;UNTIL={home.now + timedelta(days=3):%Y%m%dT000000Z}"
    window = {"name": "spring", "rrule": rule, "duration_seconds": 3600, "time_zone": "UTC"}
    home.api.post("/api/windows", json=window).raise_for_status()
    home.run("schedule add nightly --window spring --all")
    home.later(days=5)
    assert "schedule_overdue" in home.problems()
    home.database.write_now(lambda tx: schedule_run.advance_due(tx, home.now))
    home.follow("schedule_ended", "schedule change")
    assert list(home.problems()) == ["no_destination"]


def test_a_run_whose_guests_are_gone_says_how_to_select_others(home: Forgotten) -> None:
    home.run("schedule add weekly sun 02:00 --time-zone UTC --guest 901")
    del home.guests[901]
    home.live()
    reason = home.api.post("/api/schedules/weekly/run").text
    assert "'nanny-ops schedule change weekly' with" in reason


def use(home: Forgotten, printed: str, path: str) -> None:
    secret = max(re.findall(r"\S+", printed), key=len)
    home.api.get(path, headers={"Authorization": f"Bearer {secret}"}).raise_for_status()


def test_only_a_token_in_use_is_announced_before_its_end(home: Forgotten) -> None:
    printed = home.run("token add --name private --scope read")
    assert home.later(days=80) == []
    use(home, printed, "/api/agents")
    assert home.later(minutes=1) == ["token_expires"]
    assert "private" not in repr(home.problems())
    home.follow("token_expires", "token add")
    home.follow("token_expires", "token revoke")
    assert home.problems() == {}


def test_a_static_token_is_a_problem_until_its_successor_is_used(home: Forgotten) -> None:
    printed = home.run(f"token add --name first --agent {home.ids['pve1']}")
    home.later(days=80)
    use(home, printed, "/api/agent-identity")
    home.later(minutes=1)
    printed = home.follow("token_expires", "token add")
    assert "token_expires" in home.problems()
    use(home, printed, "/api/agent-identity")
    home.later(minutes=1)
    assert home.problems() == {}


def test_two_nights_without_a_backup(home: Forgotten) -> None:
    folder = home.control.settings.backup_dir
    folder.mkdir(parents=True)
    for sentence in ("There is no backup", "The last backup"):
        home.later(days=2)
        assert home.problems() == {}
        home.later(days=1)
        assert home.problems()["backup_missing"].detail.startswith(sentence)
        (folder / backup.file_name(home.now)).touch()


def test_a_disabled_timer_ends_the_warning_of_a_missing_backup(
    home: Forgotten, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(control_plane, "UNITS", tmp_path)
    timer, link = tmp_path / "nanny-ops-backup.timer", tmp_path / "timers.target.wants/nanny-ops-backup.timer"
    timer.touch()
    link.parent.mkdir()
    link.symlink_to(timer)
    home.control.settings.backup_dir.mkdir(parents=True)
    home.later(days=3)
    assert "systemctl disable" in home.problems()["backup_missing"].advice
    link.unlink()
    assert home.problems() == {}


def test_a_certificate_is_a_problem_until_its_successor_is_served(home: Forgotten, tmp_path: Path) -> None:
    folder, settings = CertificateDirectory(tmp_path, "root"), home.control.settings
    settings = settings.model_copy(update={"tls_cert": tmp_path / "cert.pem"})
    folder.renew(["ops.example.com"], home.now)

    def after(days: int) -> str:
        return " ".join(one.detail for one in certificates.find(settings, home.now + timedelta(days=days)))

    assert after(370) == ""
    assert "Its timer has not renewed it" in after(380)
    folder.renew([], home.now + timedelta(days=380))
    assert "read only at the start" in after(380)
    certificates.served_chain.cache_clear()
    assert after(380) == ""
    assert "delete ca.pem and ca-key.pem" in after(3500)
    for name in ("ca.pem", "ca-key.pem"):
        (tmp_path / name).unlink()
    folder.renew([], home.now + timedelta(days=3500))
    certificates.served_chain.cache_clear()
    assert after(3500) == ""


def test_proxmox_token_is_announced_two_weeks_before_it_expires(home: Forgotten) -> None:
    def report(days: int) -> None:
        token = {"state": "known", "privileges": {}, "expires": int((home.now + timedelta(days=days)).timestamp())}
        (team_id,) = TEAM
        row = {"agent_id": home.ids["pve1"], "team_id": team_id, "body": {"job_token": token}, "at": home.now}
        home.database.write_now(lambda tx: policy_store.put(tx, row))

    report(13)
    assert "proxmox_token_expires" in home.later(minutes=1)
    assert "nanny-ops join" in home.problems()["proxmox_token_expires"].detail
    report(15)
    assert "proxmox_token_expires" not in home.problems()


def test_no_agent_is_called_silent_while_its_reports_cannot_be_stored(
    home: Forgotten, monkeypatch: pytest.MonkeyPatch
) -> None:
    def limit_pages(pages: int) -> None:
        home.database.write_now(lambda tx: tx.connection.exec_driver_sql(f"PRAGMA max_page_count={pages}").all())

    del home.ids["pve2"]
    script = {"name": "long", "content": "#!/bin/sh\n#" + "x" * 1_000_000}
    limit_pages(1)
    assert home.api.post("/api/scripts", json=script).status_code == 503
    home.now += timedelta(minutes=10)
    assert list(home.problems()) == ["not_stored"]
    limit_pages(1_000_000)
    monkeypatch.setattr(database, "FAULT_SECONDS", 0)
    home.later()
    assert list(home.problems()) == ["agent_silent"]
