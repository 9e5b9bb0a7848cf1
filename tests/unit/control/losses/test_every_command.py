"""No command destroys or replaces something without naming a loss.

The commands are run, and the database says what each has destroyed. A command that cannot run here is held by its
route: each route that writes is described, or is listed as one that loses nothing.
"""

import re
from collections.abc import Iterator
from typing import Any

import pytest

from nanny_ops.cli.node import main as node_main
from nanny_ops.cli.operator.support.command_group import WithDryRun
from nanny_ops.control.http import caller as http_caller
from nanny_ops.control.losses import forecast
from nanny_ops.control.losses import forms as losing_forms
from nanny_ops.control.routes import ROUTES
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.logic.losing_acts import Act
from nanny_ops.protocol.loss import LossRequest
from tests.support import cli_commands
from tests.support.operator_client import PASSWORD
from tests.unit.control.losses.site import MAIL, Rows, Site

BOB = "--email bob@example.com"
ACCOUNTS = f"""
    user add {BOB} --role operator --password-stdin; user change {BOB} --name Bob; user change {BOB} --role viewer
    user password {BOB} --password-stdin; user disable {BOB}; user enable {BOB}; user end-left-behind <users>
    team add shop; team rename shop store; team join store {BOB} --role viewer; team join store {BOB} --role admin
    team leave store {BOB}; team key store; team key store --renew; undo <copy>; team remove store --purge
    user remove {BOB}; undo <copy>
"""
#: Lines that run one after the other. ``<table>`` is the ID of the row that was last added to that table.
STORIES = {
    "schedules": """
        window add sunday --cron 'sun 02:00' --duration 2h --blackout 2031-01-01; window change sunday --clear-blackouts
        window change sunday --duration 3h; window remove sunday; schedule add week sat 02:00 --exclude-guest 100
        schedule change week 03:30; schedule change week --description new
        schedule change week --unset exclude-guest=100 --exclude-guest 101
        pause; resume
        schedule pause week; schedule resume week; schedule skip week; schedule run week; schedule remove week
    """,
    "decisions": f"""
        notification add me {MAIL} a@example.com; notification change me --rule cves-monthly
        notification change me {MAIL} b@example.com; notification retry me; notification change me --disable
        notification remove me; hold add vim --reason x; hold remove vim; guest exclude web1 --reason x
        guest exclude web1 --reason y; guest include web1; cve accept CVE-2099-0001 --reason x --until <soon>
        cve accept CVE-2099-0001 --reason y --until <soon>; cve reopen CVE-2099-0001; image enable; image disable
        cve disable; supply add small --type node --currency EUR --monthly-rate 1; supply remove <supply_options>
    """,
    "orders": """
        patch cancel <patch>; patch release <patch>; snapshot prune --keep 0; task cancel <operations>
        reboot web1 --yes --no-wait; task cancel <operations>
        task run reboot pve1; task cancel <operations>; patch --all --yes --no-wait
        rollout pause <rollouts>; rollout resume <rollouts>; rollout skip-ring <rollouts>
        patch --all --yes --no-wait; rollout abort <rollouts>
    """,
    "access": """
        token add --name ci --scope read; token revoke <tokens>; enrollment-token add --name new
        enrollment-token revoke <tokens>; script keygen --out key; signing-key add <key> --name mine
        signing-key retire <signing_keys>; agent confirm pve1; agent resume pve1; team add shop
        agent move pve1 --to shop --cluster; agent revoke pve1; audit verify; db upgrade
    """,
    "accounts": ACCOUNTS,
    "nanny-ops-admin": re.sub(r"(?<=\S)(?=[;\n])", " --local", f"{ACCOUNTS} user second-factor reset {BOB}\n"),
}
#: These need agents at work, a model or other servers. They change things only through the API.
BY_ROUTE = """
    finding mute; finding unmute; node patch run; node patch pause; node patch resume; node patch abort
    notification test; cve enable; cve refresh; cve import; patch now; rollout approve; rollout halt; rollout retry
    release-upgrade check; release-upgrade run; release-upgrade continue; release-upgrade rollback; snapshot rollback
    script add; script sign; signing-key endorse; ask; chat archive; chat approve; chat deny; mcp; investigate
    investigation approve; playbook run; join; agent approve; agent deny
    agent update; release add; release sign; login; logout; user second-factor add
    user second-factor recovery-codes; user second-factor remove; patch downgrade
"""
#: These work on files. ``test_losses.py`` has the restore and the certificate;
#: a backup and the lab print what they delete.
ON_FILES = "serve; lab up; lab down; cve bundle; db backup; db restore; db accept-key; certificate make"
#: The first four show their steps and always ask, and the next two name the lost identity. The others lose nothing.
OF_AGENT = "join leave allow withdraw register unregister run status policy diagnose profile collect self-test trust"
#: Routes that lose nothing: they add, read, renew a cache, or switch what the opposite request switches back.
HARMLESS = """
    add_document add_second_factor append_investigation_turn cancel_run clear_cache confirm_agent create_answer
    create_corpus create_enrollment_token create_investigation create_join_line create_message
    create_notification_target create_package_exception create_play_report create_readiness_checks create_reference
    create_release create_run create_schedule create_script create_second_factor_key create_signing_key
    create_supply_option create_team create_thread create_ticket create_token create_tool_proposal create_user
    create_window delete_thread preview_losses endorse_signing_key enroll_agent generate_content generate_logs
    generate_synthetic_data halt_rollout ingest_alerts ingest_metrics login login_as_developer login_by_form logout
    mute_finding pause_maintenance pause_rollout pause_schedule plan_rollout preview_new_window preview_playbook_run
    refresh_advisory_feeds refresh_session rename_team resume_agent resume_maintenance resume_rollout resume_schedule
    retry_notifications run_tool send_test_notification sign_release sign_script skip_schedule stream_answer
    pause_changes resume_changes toggle_cache unmute_finding update_thread upload_advisory_feed
    mark_item_seen plan_downgrade
"""
#: Routes that start work which has a plan, a question or a way back of its own.
PLANNED = """
    approve_investigation_action approve_rollout approve_run_actions continue_release_upgrade create_playbook_run
    create_release_upgrade create_update retry_rollout run_schedule create_downgrade answer_search
"""
#: Routes that delete or replace, but that neither a command nor a form can reach.
ONLY_FOR_PROGRAMS = """
    cancel_synthetic_job change_corpus change_reference delete_corpus delete_document delete_generated_file
    delete_reference set_cache_ttl update_supply_option
"""
#: Tables and columns whose earlier values nobody misses: the progress of work, counters, and switches.
BOOKKEEPING = re.compile(
    r"(audit_head|pauses|wakeups|rollouts|rollout_targets|schedule_runs|runtime_settings)\..*|.*\.(updated|checked|due|next)_at"
    r"|schedules\.(start_at|paused_until)|users\.disabled|teams\.name"
)


def lines_of(text: str) -> list[str]:
    return [line.strip() for line in re.split(r"[;\n]", text) if line.strip()]


def destroyed(before: Rows, after: Rows) -> Iterator[str]:
    """Yield each column that has lost a value, each row that has ended, and each new order that destroys."""
    for key, old in before.items():
        for name, value in old.items():
            new = after.get(key, {}).get(name)
            is_lost = (
                new == "cancelled"
                if key[0] == "operations"
                else value or name in {"revoked_at", "removed_at", "retired_at"}
            )
            if new != value and is_lost and not BOOKKEEPING.fullmatch(f"{key[0]}.{name}"):
                yield f"{key[0]}.{name}"
    for order in (after[key] for key in after.keys() - before.keys() if key[0] == "operations"):
        if order["parent_id"]:  # its parent has named the loss
            continue
        terms = order["request"].get("policy", order["request"])
        is_bare = (terms.get("mode"), terms.get("protect", "none")) == ("apply", "none")
        if order["kind"] in {"prune", "reboot", "rollback"} or is_bare:
            yield order["kind"]


def _check_dry_run(site: Site, line: str, before: Rows) -> None:
    copies = site.copies()
    site.must(f"{line} --dry-run")
    assert site.named, line
    assert site.rows() == before, line
    assert site.copies() == copies, line


def silent_losses(site: Site, story: str) -> dict[str, list[str]]:
    """Run lines; return what each has destroyed without a word."""
    latest = {"soon": f"{site.control.clock().year + 1}-01-01", "key": "A" * 43 + "="}
    if "<patch>" in story:  # no command starts a single patch task
        latest["patch"] = site.api.post("/api/patches", json={"guest": "web1", "mode": "apply"}).json()["id"]
    found, before = {}, site.rows()
    with_dry_run = [path for path, command in cli_commands.every().items() if isinstance(command, WithDryRun)]
    for pattern in lines_of(story):
        line = pattern.replace("<", "{").replace(">", "}").format_map(latest)
        if any(line.startswith(f"{path} ") for path in with_dry_run):
            _check_dry_run(site, line, before)
        done = site.run(line, f"{PASSWORD}\n")
        assert "[y/N]" not in done.output, line
        assert done.exit_code == 0, (line, done.output, done.exception)
        assert all(loss.code != "unknown" and loss.text in done.stderr for loss in site.named), (line, done.stderr)
        after = site.rows()
        if (lost := sorted(set(destroyed(before, after)))) and not site.named:
            found[line] = lost
        latest |= {key[0]: str(after[key].get("key_id", key[1])) for key in after if key not in before}
        latest["copy"] = "".join(re.findall(r"nanny-ops undo (\w+)", done.stderr))
        before = after
    return found


@pytest.mark.parametrize("story", STORIES)
def test_a_command_that_destroys_something_names_a_loss(site: Site, story: str) -> None:
    site.add_snapshot()
    assert silent_losses(site, STORIES[story]) == {}


def test_a_command_that_names_no_loss_is_noticed(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(forecast.DESCRIPTIONS, Act.RELEASE_HOLD, lambda *_: ())
    found = silent_losses(site, "hold add vim --reason x; hold remove vim")
    assert found == {"hold remove vim": ["package_exceptions.removed_at"]}


def test_every_command_is_run_or_accounted_for() -> None:
    lines = lines_of("\n".join([*STORIES.values(), BY_ROUTE, ON_FILES]))
    changing = [path for path in cli_commands.every() if path.split()[-1] not in cli_commands.READING]
    assert [path for path in changing if not any(f"{line} ".startswith(f"{path} ") for line in lines)] == []
    assert set(node_main.COMMANDS) == set(OF_AGENT.split())


def writing_routes(prefix: str) -> Iterator[tuple[Any, str]]:
    for route in ROUTES:
        methods = getattr(route, "methods", set()) - {"GET", "HEAD"}
        if not methods or not route.path.startswith(prefix):
            continue
        if http_caller.host_agent not in [needed.call for needed in route.dependant.dependencies]:
            yield route, min(methods)


def test_every_route_that_writes_is_described_or_loses_nothing() -> None:
    acts = {
        route.name: losing_acts.find(LossRequest(method=method, path=route.path))
        for route, method in writing_routes("/api/")
    }
    assert {name for name, act in acts.items() if act is None} == {
        *HARMLESS.split(),
        *PLANNED.split(),
        *ONLY_FOR_PROGRAMS.split(),
    }
    assert {act[0] for act in acts.values() if act} == set(Act) == set(forecast.DESCRIPTIONS)


def test_every_form_that_removes_something_is_described() -> None:
    paths = [route.path.replace("{action}", "abort") for route, _ in writing_routes("/console/")]
    removing = [path for path in paths if re.search(r"/(delete|remove|revoke|retire|cancel|abort|leave)$", path)]
    assert [path for path in removing if not losing_forms.find(path)] == ["/console/chat/runs/{run_id}/cancel"]
    described = list(filter(None, map(losing_forms.find, paths)))
    assert {request for request, _ in described} == set(losing_forms.FORMS.values())
    for request, keys in described:
        method, path = request.format(*keys, force="", team_id="default").split()
        assert losing_acts.find(LossRequest(method=method, path=f"/api/{path}")), request
