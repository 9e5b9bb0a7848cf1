"""Command lines that are easily misread, and names in place of ids, against the app."""

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator import main as operator
from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.support import short_id
from nanny_ops.client import Client
from nanny_ops.control.accounts.store import audit_store, user_store
from nanny_ops.control.events import fleet_events
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import Conflict, NannyError, NotFound, ValidationFailed
from nanny_ops.protocol.prune import KeptSnapshot, Pruning
from nanny_ops.protocol.text.clock import from_micros
from tests.support.operator_client import EMAIL
from tests.unit.cli.operator.support.test_repetition import COMMANDS
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.windows.test_ical_reader import calendar

__all__ = ["COMMANDS"]
Run = Callable[[str], Any]
TITLES = ("Patch web", "Dispatch", "Canceled: Patch db")


@pytest.fixture
def run(order_command: Any, monkeypatch: pytest.MonkeyPatch) -> Run:
    """Return what runs a line of ``nanny-ops``; importing COMMANDS has loaded all its modules."""
    del order_command
    connect = order.connect
    for name, module in list(sys.modules.items()):
        if name.startswith("nanny_ops.cli.") and hasattr(module, "connect"):
            monkeypatch.setattr(module, "connect", connect)
    return lambda line: CliRunner().invoke(operator.app, line, catch_exceptions=False)


def answer(run: Run, line: str) -> Any:
    return json.loads(run(f"{line} --json").stdout)


def place(fleet: Any, guest: str, mode: str = "dry-run") -> Any:
    return fleet.post("/api/patches", json={"guest": guest, "mode": mode}).raise_for_status().json()


@pytest.mark.parametrize("guests", ["--guest 100 --guest 101", "web1 101", "web1,web2"])
def test_each_named_guest_is_planned(run: Run, guests: str) -> None:
    rings = answer(run, f"patch {guests} --dry-run --preview")["rings"]
    assert sorted(target["name"] for ring in rings for target in ring["targets"]) == ["web1", "web2"]


def test_an_unknown_guest_among_several_orders_nothing(run: Run) -> None:
    with pytest.raises(NotFound, match="no guest or host 'wbe2'"):
        run("patch web1 wbe2 --yes")
    assert answer(run, "task history") == []


@pytest.mark.parametrize("command", ["patch --preview", "schedule add s --window w --apply"])
def test_options_that_are_easily_misread_say_what_they_do(run: Run, command: str) -> None:
    run("window add w --cron @yearly --duration 3h")
    # Nothing is known of this fleet's updates, so a plan is refused; the explanation comes first.
    said = CliRunner().invoke(operator.app, f"{command} --node pve1 --updates security").stderr
    assert "--node selects the guests on pve1. For the node itself add --kind host" in said
    assert "all their updates are installed" in said


@pytest.mark.usefixtures("run")
def test_no_hint_is_printed_when_the_options_are_explicit() -> None:
    line = "patch --preview --node pve1 --kind host --updates security --security-only"
    assert "selects" not in CliRunner().invoke(operator.app, line).stderr


@pytest.mark.parametrize("command", ["patch --preview", "patch --yes --no-wait", "schedule add s --window w"])
def test_a_tag_that_nobody_has_is_named(run: Run, command: str) -> None:
    run("window add w --cron @yearly --duration 3h")
    done = run(f"{command} --tag web --exclude-tag prdo")
    assert "No host or guest has the tag 'prdo', so that excludes nothing. Did you mean 'prod'?" in done.stderr


def test_a_plan_without_targets_names_the_tag(run: Run) -> None:
    with pytest.raises(ValidationFailed, match="No host or guest has the tag 'wbe'"):
        run("patch --tag wbe --preview")


def test_a_guest_is_found_by_its_name(run: Run, fleet: Any) -> None:
    started = [fleet_events.Change("guest.started", f"lxc/{vmid}", f"guest-{vmid}") for vmid in (100, 101)]
    fleet.app.state.control.database.write_now(
        lambda tx: fleet_events.emit(tx, fleet_events.Place(TEAM, "", None, ""), started, from_micros(1))
    )
    place(fleet, "web2")
    placed = place(fleet, "web1")
    assert [row["id"] for row in answer(run, "patch list --guest web1")] == [placed["id"]]
    assert [event["object"] for event in answer(run, "event list --guest web1")] == ["lxc/100"]
    by_address = audit_store.Filter(None, action="patch.create", actor=EMAIL)
    assert fleet.app.state.control.database.read_now(lambda tx: audit_store.page(tx, by_address, 10, 0))[1] == 2


def test_a_hold_is_found_by_its_package(run: Run) -> None:
    first = answer(run, "hold add nginx --reason r")["id"]
    second = answer(run, "hold add nginx --reason r --tag web")["id"]
    with pytest.raises(Conflict, match="has 2 holds") as refused:
        run("hold remove nginx")
    choices = refused.value.message.partition("Give one of these: ")[2].split("; ")
    assert sorted(choices) == [f"{first} (r)", "nginx --tag web"]
    assert answer(run, "hold show nginx --tag web")["id"] == second
    run("hold remove nginx --tag web")
    assert [hold["id"] for hold in answer(run, "hold list")] == [first]
    assert "exception-" not in run("hold remove nginx").output


@pytest.mark.parametrize("place", ["--guest 100", "--guest web1", "--tag Web", "--host pve1"])
def test_a_hold_is_removed_with_the_options_that_added_it(run: Run, place: str) -> None:
    other = answer(run, "hold add nginx --reason r --guest 101")["id"]
    run(f"hold add nginx --reason r {place}")
    run(f"hold remove nginx {place}")
    with pytest.raises(NotFound, match="nginx --guest web2"):
        run(f"hold remove nginx {place}")
    assert [hold["id"] for hold in answer(run, "hold list")] == [other]


@pytest.mark.parametrize(("held", "other"), [("--tag web1", "--guest web1"), ("--host pve1", "--tag pve1")])
def test_a_hold_of_a_namesake_is_not_released(run: Run, held: str, other: str) -> None:
    kept = answer(run, f"hold add nginx --reason r {held}")["id"]
    with pytest.raises(NotFound, match=f"give nginx {held}"):
        run(f"hold remove nginx {other}")
    run(f"hold add nginx --reason r {other}")
    run(f"hold remove nginx {other}")
    assert [hold["id"] for hold in answer(run, "hold list")] == [kept]


def test_a_package_that_is_held_twice_for_one_place_is_released_by_its_name(run: Run) -> None:
    run("hold add nginx --reason first --tag db")
    run("hold add nginx --reason second --days 3 --tag db")
    other = answer(run, "hold add nginx --reason r --tag web")["id"]
    with pytest.raises(Conflict) as refusal:
        run("hold remove nginx")
    assert "exception-" not in str(refusal.value)
    assert "It had 2 holds there" in run("hold remove nginx --tag db").stderr
    assert [hold["id"] for hold in answer(run, "hold list")] == [other]


@pytest.mark.parametrize(
    ("added", "removed"),
    [
        ("app:notes", "notes"),
        ("notes", "app:notes"),
        ("image:ghcr.io/makers/varnish:7", "varnish"),
        ("ghcr.io/makers/varnish:7", "ghcr.io/makers/varnish:7"),
    ],
)
def test_an_application_or_image_is_released_by_its_listed_name(run: Run, added: str, removed: str) -> None:
    run(f"hold add {added} --reason r")
    run("hold add 'app:*' --reason r")
    run(f"hold remove {removed}")
    assert [hold["package"] for hold in answer(run, "hold list")] == ["app:*"]


def test_the_advice_below_the_holds_releases_only_one_of_two_for_one_place(run: Run) -> None:
    run("hold add nginx --reason first --tag db")
    run("hold add nginx --reason second --days 3")
    _, other = answer(run, "hold list")
    run(run("hold list").stderr.partition("run: nanny-ops ")[2])
    assert [hold["id"] for hold in answer(run, "hold list")] == [other["id"]]


@pytest.mark.parametrize(
    ("earlier", "is_named"),
    [("nginx --guest 100", True), ("'ngi*' --days 9", True), ("nginx --days 1", False), ("nginx --guest 101", False)],
)
def test_a_hold_with_an_end_names_a_hold_that_outlasts_it(run: Run, earlier: str, is_named: bool) -> None:
    key = answer(run, f"hold add {earlier} --reason r")["id"]
    assert (f"hold remove {key}" in run("hold add nginx --guest 100 --days 3 --reason r").stderr) is is_named


def test_a_release_says_what_it_has_not_released(run: Run) -> None:
    run("hold add 'ngi*' --reason r")
    run("hold add nginx --reason r")
    with pytest.raises(NotFound, match="no hold just for web1"):
        run("hold remove nginx --guest web1")
    first = run("hold remove nginx").stderr
    assert "ngi* is still held" in first
    assert "nothing was released" not in first
    assert "nothing was released" in run("hold remove nginx").stderr


def test_a_hold_that_matches_nothing_is_named(run: Run) -> None:
    assert "'ngnix*' matches no package" in run("hold add 'ngnix*' --reason r").stderr
    assert "no longer held" in run("hold remove 'ngnix*'").stdout


def test_a_rollout_and_a_token_are_found_by_their_names(run: Run) -> None:
    old = answer(run, "patch web1 --approvers 1 --yes --no-wait")["id"]
    assert answer(run, "rollout abort web1")["id"] == old
    assert answer(run, "rollout show web1")["id"] == old
    new = answer(run, "patch web1 --approvers 1 --yes --no-wait")["id"]
    assert f"this is the one that has not ended, {new}" in run("rollout show web1").stderr
    run("token add --name cron --scope read")
    assert "(cron) is revoked" in run("token revoke cron").stdout


def test_a_window_warns_when_it_is_tried_added_and_shown(run: Run) -> None:
    for line in ("preview --cron 'sat 02:00' --duration 3", "add w --cron 'sat 02:00' --duration 3", "show w"):
        assert "Warning: The window is open for 3s" in run(f"window {line}").stderr


def test_a_preview_names_the_event(run: Run, tmp_path: Path) -> None:
    events = [
        f"UID:{title}|DTSTART:20260301T0{at}0000Z|DURATION:PT1H|SUMMARY:{title}" for at, title in enumerate(TITLES)
    ]
    (tmp_path / "a.ics").write_text(calendar(*events))
    shown = run(f"window preview --calendar {tmp_path}/a.ics --summary patch").stdout
    assert [title for title in TITLES if title in shown] == ["Patch web"]


@pytest.mark.parametrize("command", ["patch --guest web1", "patch web1"])
def test_an_unused_backup_storage_is_named_once(run: Run, command: str) -> None:
    assert run(f"{command} --yes --no-wait --protect none --backup-storage nas").stderr.count("has no effect") == 1


@pytest.mark.parametrize("command", ["patch web1", "patch --guest web1"])
def test_a_misspelt_package_is_named(run: Run, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(package_store, "names", lambda _tx, _team: ["openssl", "linux-image-amd64"])
    said = run(f"{command} --yes --no-wait --exclude opensl,linux-image,openssl,unheard-of").stderr
    assert "package 'opensl', so it probably excludes nothing. Did you mean 'openssl'?" in said
    assert "Did you mean 'linux-image*'?" in said
    assert said.count("No task has listed") == 2


@pytest.mark.parametrize("target", ["web1", "--guest web1"])
def test_a_patch_prints_its_warnings_when_it_starts(run: Run, target: str) -> None:
    said = run(f"patch {target} --yes --no-wait --protect require-backup --backup-storage ''").stderr
    assert "No recent backup is known" in said


@pytest.mark.parametrize(("why", "watch", "code"), [("refused", True, 1), ("in_use", True, 0), ("refused", False, 0)])
def test_watching_a_refused_prune_fails(
    run: Run, monkeypatch: pytest.MonkeyPatch, why: Any, watch: bool, code: int
) -> None:
    spared = KeptSnapshot(snapshot_id="s", name="nanny-9", vmid="100", why=why, reason="It stays.")
    answered = Pruning(dry=False, keep=0, older_than_hours=None, orders=[], spared=[spared])
    monkeypatch.setattr(Client, "prune", lambda *_: answered)
    assert run(f"snapshot prune {'--watch' * watch}").exit_code == code


@pytest.mark.parametrize(
    ("place", "name", "fields"),
    [
        ("maintenances", "pve2", {"nodes": [{"name": "pve1"}, {"name": "pve2"}], "finished_at": None}),
        ("playbook-runs", "site", {"playbook": "site", "outcome": None}),
        ("play-reports", "site", {"playbook": "site"}),
        ("releases", "1.2.0", {"version": "1.2.0"}),
        ("signing-keys", "laptop", {"name": "laptop", "retired_at": None}),
    ],
)
def test_names_are_looked_up_in_fields_that_the_lists_have(
    fleet: Any, place: str, name: str, fields: dict[str, Any]
) -> None:
    document = fleet.app.openapi()

    def properties(schema: dict[str, Any]) -> Any:
        return document["components"]["schemas"][schema["$ref"].rpartition("/")[2]]["properties"]

    listing = document["paths"][f"/api/{place}"]["get"]
    page = listing["responses"]["200"]["content"]["application/json"]["schema"]
    rows = page if "items" in page else next(field for field in properties(page).values() if "items" in field)
    listed = properties(rows["items"])
    assert fields.keys() <= listed.keys()
    assert short_id.NAMED[place].query in {"", *(parameter["name"] for parameter in listing.get("parameters", ()))}
    client = Mock(rows=Mock(return_value=[{"id" if "id" in listed else "key_id": "found", **fields}]))
    assert [short_id._find_named(client, [place], text) for text in (name, "other")] == ["found", ""]


def test_near_misses_name_the_command_that_was_meant(run: Run) -> None:
    hint = run("rollback 102").stderr
    assert hint.index("'nanny-ops patch downgrade 102'") < hint.index("'nanny-ops snapshot rollback 102'")
    with pytest.raises(NotFound, match="'nanny-ops patch downgrade 102'"):
        run("patch rollback 102")
    assert "'nanny-ops updates'" in " ".join(run("update").output.split())


def test_a_cve_needs_no_verb_and_a_question_no_quotes(run: Run) -> None:
    assert answer(run, "cve CVE-2099-0002")["cve"] == "CVE-2099-0002"
    assert answer(run, "investigate 100 why is it slow")["issue"] == "why is it slow"


def test_a_new_hold_is_confirmed_in_a_sentence_beside_its_id(run: Run) -> None:
    done = run("hold add nginx --guest web1 --reason frozen")
    assert done.stdout.startswith("exception-")
    assert "nginx stays at its version on web1, until 'nanny-ops hold remove'." in done.stderr


def test_a_new_hold_says_that_it_is_being_pinned_only_where_it_is(run: Run, fleet: Any) -> None:
    control = fleet.app.state.control
    control.database.write_now(lambda tx: user_store.change(tx, user_store.by_email(tx, EMAIL).id, is_admin=True))
    assert "pinned" not in run("hold add curl --guest web1 --reason unscanned").stderr
    now, body = control.clock(), {"system": {"id": "debian"}}
    status = patch_status_store.PatchStatus("c1", "lxc:100", TEAM, now, "patch-0", "a1", now, "", body)
    control.database.write_now(lambda tx: patch_status_store.put(tx, status))
    assert "being pinned, so that" in run("hold add nginx --guest web1 --reason frozen").stderr
    assert "only nanny-ops (pin pending)" in run("hold list --wide").stdout


def test_a_template_is_listed_as_a_template(run: Run) -> None:
    (row,) = [line for line in run("guest list --wide").stdout.splitlines() if line.startswith("104")]
    assert "template" in row.split()[3:]
    assert "stopped" not in row


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("patch --vmid 100", "'nanny-ops patch 101 102'"),
        ("patch 100 --apply", "leave the option out"),
    ],
)
def test_an_option_of_a_neighbouring_command_gets_advice(run: Run, line: str, advice: str) -> None:
    done = run(line)
    assert done.exit_code == 2
    assert advice in done.stderr


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("patch all", "'nanny-ops patch --all'"),
        ("patch wbe1", "Did you mean 'web1'?"),
        ("investigate wbe1", "Did you mean 'web1'?"),
        ("guest show wbe1", "Did you mean 'web1'?"),
        ("agent show pve11", "Did you mean 'pve1'?"),
        ("release-upgrade chek", "Did you mean 'nanny-ops release-upgrade check'?"),
        ("docker", "Did you mean 'nanny-ops image list'?"),
        ("logs 102", "Did you mean 'nanny-ops patch log 102'?"),
        ("release check", "'nanny-ops release-upgrade check'"),
    ],
)
def test_a_near_miss_gets_the_command_that_was_meant(run: Run, line: str, hint: str) -> None:
    try:
        said = run(line).stderr
    except NannyError as error:
        said = error.message
    assert hint in " ".join(said.replace("│", " ").split())


def test_a_guest_stands_for_its_readiness_and_for_its_last_patch(run: Run, fleet: Any) -> None:
    assert run("release-upgrade web1").stdout == run("release-upgrade show web1").stdout != ""
    with pytest.raises(NotFound, match="web1 has no patch task"):
        run("patch show web1")
    applied = place(fleet, "web1", "apply")["id"]
    place(fleet, "web1")
    assert [answer(run, f"patch show {guest}")["id"] for guest in ("web1", "100")] == [applied, applied]
