"""Each command is taken out of its mail or story, and typed word for word. The node's answers are synthetic."""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, get_args

import httpx
import pytest
from typer.testing import Result

from nanny_ops.cli.operator.patching import exclusion_prompt, patch_wait
from nanny_ops.cli.operator.support import credential
from nanny_ops.cli.operator.support.announcing_client import AnnouncingClient
from nanny_ops.cli.terminal import layout
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.notifications import message
from nanny_ops.protocol import record_text, updater
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.condition import ConditionState
from nanny_ops.protocol.regression import CRASHED
from nanny_ops.protocol.text import printed_command
from tests.support.bare import bare
from tests.support.typed_command import said, typed
from tests.unit.control import cluster_site
from tests.unit.control.downgrades import site
from tests.unit.control.downgrades.site import Node
from tests.unit.control.maintenance.site import Nodes
from tests.unit.diagnosis.probes import test_last_patch

#: As a reader finds a command: between single quotes, or from a colon to the end of its line.
COMMAND = re.compile(r"'nanny-ops ([^'\n]+)'|: nanny-ops (.+)")
IMAGE = "image:example.org/shop:2"
REGRESSION, FAILURE = "regression.found", "failure.found"
PATCH, DOWNGRADE, STORY = "patch.ended", "downgrade.ended", "story"


@dataclass
class Admin:
    node: Node
    monkeypatch: pytest.MonkeyPatch

    def read(self, kind: str) -> str:
        """Return the story, or the last mail on a kind of event as it is sent."""
        if kind == STORY:
            return "\n".join(record_text.labelled(self.node.story().as_record()))
        events = self.node.write(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(DEFAULT)))
        event = [one for one in events if one.kind == kind][-1]
        return self.node.write(lambda tx: message.of_event(tx, event, event.payload["record"], "")).body

    def follow(self, text: str, word: str, exit_code: int = 0) -> Result:
        """Type the first command of a text that matches, and agree to its questions."""
        lines = [line for line in map("".join, COMMAND.findall(text)) if re.search(word, line)]
        assert lines, text
        done = typed(lines[0], "y\ny\n")
        assert done.exit_code == exit_code, (text, done.output, done.exception)
        return done

    @property
    def state(self) -> str:
        stories = self.node.write(lambda tx: target_details.of_team(tx, DEFAULT))
        return next((one.condition.state for one in stories.values()), "works")

    @property
    def old(self) -> str:
        return " ".join(source for source, version in self.node.has.items() if version == 1)


@pytest.fixture
def admin(node: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Admin:
    def answer(request: httpx.Request) -> httpx.Response:
        path = request.url.raw_path.decode()
        if path.endswith("/stream"):
            wait(path.split("/")[-2])
        found = node.http.request(request.method, path, content=request.read(), headers=dict(request.headers))
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    def wait(order_id: str) -> None:
        for _ in range(20):
            node.write(lambda tx: agent_store.change(tx, "a1", last_seen=node.now))
            node.work()
            if (order := node.http.get(f"/api/orders/{order_id}").json())["finished_at"]:
                return
            node.now += timedelta(seconds=10)
        pytest.fail(f"The order does not end: {order}")

    client = partial(AnnouncingClient, transport=httpx.MockTransport(answer))
    monkeypatch.setattr(credential, "AnnouncingClient", client)
    monkeypatch.setenv("NANNY_TOKEN", node.http.headers["Authorization"].removeprefix("Bearer "))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    node.write(lambda tx: agent_store.change(tx, "a1", last_seen=node.now))
    return Admin(node, monkeypatch)


def likely(admin: Admin) -> None:
    admin.node.monday("nginx")


def wrongly_likely(admin: Admin) -> None:
    admin.node.monday("openssl")
    admin.node.downgrade("nginx")


def several(admin: Admin) -> None:
    admin.node.why = "unit"
    admin.node.monday("openssl")
    assert [words for words, _ in COMMAND.findall(admin.read(STORY))] == ["patch downgrade web1 --search"]


def vendor(admin: Admin) -> None:
    admin.node.replaced = {}
    likely(admin)
    assert "may damage migrated data" in admin.read(REGRESSION)


def vendor_among_several(admin: Admin, why: str = "unit", guilty: str = "nginx") -> None:
    node = admin.node
    node.why, node.guilty = why, guilty
    node.patch()
    update = node.recent["nginx"]
    node.recent["nginx"] = replace(update, packages=[replace(one, from_distribution=False) for one in update.packages])
    node.check()
    assert ("may damage migrated data" in admin.read(FAILURE)) == (why == "unit")


def vendor_of_another_program(admin: Admin) -> None:
    vendor_among_several(admin, "library", "openssl")
    for text in (admin.read(FAILURE), typed("patch downgrade web1 --search --dry-run").output):
        assert "search skips nginx (may have migrated data)" in text


def only_vendors(admin: Admin) -> None:
    admin.node.replaced, admin.node.why = {}, "library"
    admin.node.monday("openssl")


def held_suspect(admin: Admin) -> None:
    admin.node.why = "unit"
    admin.node.monday("nginx")
    typed("hold add libssl* --guest web1 --reason certified")
    assert "search skips openssl (has a hold)" in admin.read(STORY)


def excluded(admin: Admin) -> None:
    likely(admin)
    terminal = SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True))
    admin.monkeypatch.setattr(exclusion_prompt, "sys", terminal)  # only there does a patch ask about an exclusion
    said("guest exclude web1 --reason broken")
    assert "an admin excluded this guest" in admin.read(STORY)


def twin(admin: Admin) -> None:
    """Another cluster has a guest with the same VMID and name."""
    now = admin.node.now
    cluster = proxmox_store.Cluster("c2", DEFAULT, "far-1", "far", 1, 1, 1, {}, "a2", now, now)
    other = cluster_site.guest(100, "web1", "pve1", now, id="guest-far", scope="c2", cluster_pk="c2", reported_by="a2")
    admin.node.write(lambda tx: proxmox_store.put(tx, cluster, known=False))
    admin.node.write(lambda tx: inventory_store.add_guests(tx, [other]))
    likely(admin)


def host(admin: Admin) -> None:
    """A node, whose name a guest has too."""
    node, policy = admin.node, PolicyReport(file="policy.toml", host_downgrades=True)
    node.write(lambda tx: inventory_store.add_guests(tx, [cluster_site.guest(200, "pve1", "pve1", node.now)]))
    node.write(lambda tx: policies.ingest(tx, HostAgent("a1", DEFAULT, "a1"), policy, node.now))
    admin.monkeypatch.setattr(site, "WEB1", {"agent_id": "a1"})
    node.guilty = "nginx"
    node.patch(protect="none")
    node.check()


def suspect_only(admin: Admin, name: str) -> None:
    look = admin.node._look

    def with_suspect(record: site.Record) -> site.Record:
        report = look(record)
        suspect = {"name": name, "version": "2", "why": "unit", "is_installed": admin.node.has.get(name) != 1}
        for symptom in report.get("regression_check", {}).get("regressions", []):
            symptom |= {"suspects": [suspect], "how_ended": CRASHED}
        return report

    admin.monkeypatch.setattr(admin.node, "_look", with_suspect)
    admin.node.monday(name)


def image(admin: Admin) -> None:
    admin.monkeypatch.setitem(site.SOURCES, IMAGE, [IMAGE])
    admin.node.has[IMAGE] = 1
    suspect_only(admin, IMAGE)


def broken(admin: Admin, **terms: Any) -> None:
    admin.node.breaks_at_night, admin.node.guilty = True, "nginx"
    admin.node.patch(**terms)


def broken_without_snapshot(admin: Admin) -> None:
    broken(admin, protect="none")
    assert "snapshot rollback" not in admin.read(PATCH)


def repaired(admin: Admin) -> None:
    broken(admin)
    admin.node.breaks_at_night, admin.node.guilty, admin.node.signal = False, "", ""


def repaired_regression(admin: Admin) -> None:
    likely(admin)
    admin.node.guilty = ""


def failed_patch(admin: Admin, outcome: str, report: site.Record, **terms: Any) -> None:
    node = admin.node
    node.signal = ""
    changes = [one for source in site.SOURCES for one in node._changes(source, node.newest)]
    with admin.monkeypatch.context() as once:
        once.setattr(node, "_install", lambda _: (outcome, changes, report))
        node.patch(**terms)


def rolled_back(admin: Admin) -> None:
    report = site._broken("nginx") | {"rolled_back": True, "service_changes": []}
    failed_patch(admin, "rolled_back", report, exclude=["php*"])


def given_up(admin: Admin) -> None:
    admin.monkeypatch.setattr(failure_history, "MAX_FAILURES", 0)
    rolled_back(admin)


def unknown(admin: Admin) -> None:
    failed_patch(admin, "unknown", {})


def undone_by_hand(admin: Admin) -> None:
    node = admin.node
    node.signal = ""
    node.patch()
    node.has["nginx"] = 1
    node.check()


def not_helped(admin: Admin) -> None:
    likely(admin)
    admin.node.downgrade("openssl")


def excluded_since(admin: Admin) -> None:
    not_helped(admin)
    said("guest exclude web1 --reason broken")


def unseen(admin: Admin) -> None:
    admin.node.signal = ""
    admin.node.monday()
    admin.node.downgrade("openssl")


#: What has happened, and the condition since. The text, and a pattern for one of its commands.
#: The sources that have their old version after that command, and the condition then.
CASES = [
    (likely, "regressed", REGRESSION, "downgrade", "nginx", "works"),
    (likely, "regressed", REGRESSION, "--accept-failure", "", "works"),
    (repaired_regression, "regressed", REGRESSION, "--dry-run", "", "works"),
    (wrongly_likely, "works", STORY, "--search", "nginx openssl", "works"),
    (several, "works", FAILURE, "--search", "openssl", "works"),
    (vendor, "regressed", REGRESSION, "downgrade", "nginx", "works"),
    (vendor_among_several, "works", FAILURE, "--search --allow-vendor", "nginx", "works"),
    (vendor_of_another_program, "works", FAILURE, "--search$", "openssl", "works"),
    (image, "regressed", REGRESSION, "downgrade", IMAGE, "works"),
    (only_vendors, "works", FAILURE, "--search --allow-vendor", "openssl", "works"),
    (held_suspect, "works", STORY, "--search", "nginx", "works"),
    (excluded, "regressed", STORY, "downgrade", "nginx", "works"),
    (excluded, "regressed", STORY, "--accept-failure", "", "works"),
    (twin, "regressed", REGRESSION, "downgrade", "nginx", "works"),
    (twin, "regressed", REGRESSION, "--accept-failure", "", "works"),
    (host, "regressed", REGRESSION, "downgrade", "nginx", "works"),
    (host, "regressed", REGRESSION, "--accept-failure", "", "works"),
    (broken, "needs_repair", PATCH, "downgrade", "nginx", "works"),
    (broken_without_snapshot, "needs_repair", PATCH, "downgrade", "nginx", "works"),
    (repaired, "needs_repair", PATCH, "patch web1$", "", "works"),
    (rolled_back, "works", PATCH, "--exclude", "nginx", "works"),
    (given_up, "given_up", PATCH, "patch web1$", "nginx", "works"),
    (unknown, "unknown", STORY, "patch web1$", "", "works"),
    (not_helped, "regressed", DOWNGRADE, "--include-held", "", "regressed"),
    (not_helped, "regressed", STORY, "--include-held", "", "regressed"),
    (excluded_since, "regressed", STORY, "--include-held", "", "regressed"),
    (unseen, "works", DOWNGRADE, "--include-held", "", "works"),
]


@pytest.mark.parametrize(("happen", "before", "kind", "word", "old", "after"), CASES)
def test_a_printed_command_has_its_effect(
    admin: Admin, happen: Callable[[Admin], None], before: str, kind: str, word: str, old: str, after: str
) -> None:
    happen(admin)
    assert admin.state == before
    admin.follow(admin.read(kind), word, 0 if after == "works" else patch_wait.WARNED)
    assert (admin.old, admin.state) == (old, after)


def test_each_condition_has_a_case() -> None:
    assert {case[1] for case in CASES} == set(get_args(ConditionState))


def test_the_mail_on_a_broken_guest_rolls_back_to_the_snapshot_of_its_patch(admin: Admin) -> None:
    broken(admin)
    node, ordered = admin.node, []
    (snapshot,) = node.http.get("/api/snapshots").json()["items"]

    def work() -> None:
        for record in node.advance():
            ordered.append(record["spec"]["snapshot"])
            node.begin(record)
            node.http.post(
                f"/api/orders/{record['id']}/result", json={"outcome": "ok", "claim": "c"}
            ).raise_for_status()

    admin.monkeypatch.setattr(node, "work", work)
    admin.follow(admin.read(PATCH), "snapshot rollback")
    assert ordered == [snapshot["name"]]


def test_the_mail_on_a_held_version_releases_it(admin: Admin) -> None:
    undone_by_hand(admin)
    admin.follow(admin.read("updates.undone"), "hold remove")
    admin.node.patch()
    assert admin.old == ""


@pytest.mark.parametrize(("verb", "state"), [("abort", "aborted"), ("resume", "completed")])
def test_a_halted_rollout_goes_on_by_its_printed_commands(admin: Admin, verb: str, state: str) -> None:
    admin.node.breaks_at_night = True
    body = bare({"name": "May", "select": {"names": ["web1"]}, "policy": {"mode": "apply"}})
    admin.node.http.post("/api/rollouts", json=body).raise_for_status()
    admin.node.work()
    # The stream of a halted rollout stays open, and the test's client only returns whole answers.
    admin.monkeypatch.setattr(AnnouncingClient, "watch", lambda *_: [("status", {})])
    admin.follow(typed("rollout show May --watch").output, f"rollout {verb}")
    admin.node.work()
    assert [one["state"] for one in admin.node.http.get("/api/rollouts").json()["items"]] == [state]


@pytest.mark.parametrize(("verb", "state"), [("abort", "aborted"), ("resume", "completed")])
def test_a_halted_maintenance_goes_on_by_its_printed_commands(admin: Admin, verb: str, state: str) -> None:
    admin.node.write(lambda tx: tx.connection.execute(guests.delete()))  # the nodes bring guests of their own
    nodes = Nodes(admin.node.http.app.state.control.database, admin.node.now)
    nodes.machines["pve3"].outcome = "script_failed"
    nodes.patch("pve3")
    assert nodes.after(600).state == "halted"
    nodes.machines["pve3"].outcome, admin.node.now = "ok", nodes.now
    admin.follow(typed(f"node patch show {nodes.key}").output, f"patch {verb}")
    assert (nodes.after(900).state, nodes.changes()[-1]) == (state, "restore")


def test_an_investigation_leads_to_the_command_with_its_options(admin: Admin) -> None:
    admin.node.replaced, admin.node.guilty = {}, "nginx"
    admin.node.patch()
    recorded = test_last_patch.ask(test_last_patch.FOUND).diagnosis.resolution_plan
    advice = re.sub(r"\b\d{3,}\b", "100", recorded)  # its guest had another VMID
    admin.follow(advice, "--dry-run")
    admin.follow(admin.follow(advice, "downgrade").stdout.splitlines()[-1], "downgrade")
    assert (admin.old, admin.state) == ("nginx", "works")


def test_no_search_is_offered_for_a_known_cause_that_cannot_be_downgraded(admin: Admin) -> None:
    suspect_only(admin, updater.as_package("wiki"))
    assert "--search" not in admin.read(REGRESSION)
    assert "cannot downgrade this update" in admin.read(REGRESSION)


def test_a_healthy_guest_is_offered_no_package(admin: Admin) -> None:
    admin.node.monday()
    assert COMMAND.findall(typed("patch downgrade web1").output) == [
        ("", "patch downgrade web1 UPDATE"),
        ("", "patch downgrade web1 --search --ask"),
    ]


@pytest.mark.parametrize("guilty", ["", "nginx"])
def test_the_old_version_is_refused_with_the_name_of_its_update(admin: Admin, guilty: str) -> None:
    admin.node.monday(guilty)
    refusal = str(typed("patch downgrade web1 nginx=1 --yes").exception)
    assert not admin.node.records
    assert "If 1 is the faulty version, there is nothing to do" in refusal
    name = re.findall(r"write (\S+),", refusal)[0]
    assert typed(f"patch downgrade web1 {name} --yes").exit_code == 0
    assert admin.old == "nginx"


@pytest.mark.parametrize("is_installed_again", [False, True])
def test_the_harmful_version_spares_its_correction(admin: Admin, is_installed_again: bool) -> None:
    node, line = admin.node, "patch downgrade web1 nginx=2 --yes"
    likely(admin)
    typed(line)
    again = typed(line)
    assert (again.exit_code, again.output.count("None of the named updates")) == (0, 1)
    if is_installed_again:
        node.patch(include_held=["nginx"])
    node.newest = 3
    node.check()
    node.patch()
    node.check()
    assert node.recent["nginx"].packages[0].old_version == ("2" if is_installed_again else "1")
    later = typed(line)
    assert (later.exit_code, node.has["nginx"]) == (0, 3)
    assert ("write nginx=3" in later.output) == is_installed_again


def test_a_search_lists_the_security_updates_that_it_removes(admin: Admin) -> None:
    admin.node.monday("nginx")
    output = typed("patch downgrade web1 --search --dry-run").output
    assert "temporarily removes these security updates: openssl." in output


def test_a_wrapped_text_keeps_its_commands(admin: Admin) -> None:
    vendor_among_several(admin)
    text = f"{admin.node.story().next_step} To release it, run: nanny-ops hold remove 'nginx 2' --guest 100"
    for wrapped in (printed_command.wrap(text, 30), "\n".join(layout.fold(text, 30))):
        assert all(line in wrapped for line in map("".join, COMMAND.findall(text)))


def test_a_patch_that_leaves_its_guest_broken_offers_the_downgrade_before_the_rollback(admin: Admin) -> None:
    admin.node.breaks_at_night, admin.node.guilty = True, "nginx"
    output = typed("patch web1 --rollback never --yes").output
    assert output.index("patch downgrade") < output.index("snapshot rollback")
    admin.follow(output, "downgrade")
    assert (admin.old, admin.state) == ("nginx", "works")
    assert "patch downgrade" not in admin.follow(output, "patch show").output


def test_one_release_frees_a_suspect_that_was_downgraded(admin: Admin) -> None:
    node = admin.node
    node.breaks_at_night = True
    node.monday("nginx")
    node.downgrade("nginx")
    assert "still held" not in said("hold remove nginx")
    node.breaks_at_night, node.guilty = False, ""
    node.patch()
    assert admin.old == ""


def test_a_probe_without_a_result_ends_a_search_and_the_fix_is_offered_back(admin: Admin) -> None:
    node = admin.node
    node.breaks_at_night = True
    node.monday("nginx")
    unread = {"name": "unit nginx", "stage": "before", "healthy": None, "reason": "No answer."}
    admin.monkeypatch.setattr(node, "_look", lambda _: {"probes": [unread]})
    result = node.downgrade("openssl")["reason"]
    assert "the probe unit nginx has no result. No answer." in result
    assert node.downgrade(search=True)["outcome"] == "unknown"
    typed(next(line for line, _ in COMMAND.findall(result) if "--include-held" in line), "y\ny\n")
    assert admin.old == ""


def test_the_overview_names_the_symptom_and_the_update_of_each_command(admin: Admin) -> None:
    admin.node.breaks_at_night = True
    admin.node.monday("nginx")
    assert "the failure continues" in typed("patch downgrade web1 openssl --yes").output
    pattern = "Failure: nginx has failed.*to downgrade nginx.*to reinstall the update of openssl"
    assert re.search(pattern, admin.node.http.get("/api/overview").text)


@pytest.mark.parametrize("version", ["1.4", "1.4-1", "2:1.4"])
def test_the_old_version_is_also_known_without_its_epoch_or_revision(admin: Admin, version: str) -> None:
    node = admin.node
    node.monday()
    update = node.recent["nginx"]
    node.recent["nginx"] = replace(update, packages=[replace(update.packages[0], old_version="2:1.4-1")])
    node.check()
    assert "To downgrade to 2:1.4-1, write nginx=2" in node.plan(f"nginx={version}")["refusal"]


def test_a_dry_run_says_when_the_symptom_has_ended(admin: Admin) -> None:
    likely(admin)
    assert "is resolved" not in said("patch web1 --dry-run")
    typed("patch downgrade web1 nginx --yes")
    assert "The failure that monitoring found earlier is resolved." in typed("patch web1 --dry-run").output
