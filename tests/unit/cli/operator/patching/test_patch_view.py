"""What a person is told of an order: the summary, and why nothing happens yet."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.cli.operator.patching import patch_result, patch_wait
from nanny_ops.cli.operator.patching.patch_view import idle_notice, show_order, summary
from nanny_ops.protocol import result_record
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.logic import patch_description
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch import PackageChange, PatchOperation
from nanny_ops.protocol.patch_report import Interrupted, PatchReport, Protection, SavedEvidence
from nanny_ops.protocol.text.clock import now, stamp
from nanny_ops.protocol.verdict import CODES, TargetVerdict, VerdictReason
from tests.unit.client.test_response import ORDER

ENDED = replace(
    ORDER, status="failed", outcome="script_failed", reason="It ended with 4.", exit_code=4, duration=1240,
    target="lxc:101", mode="dry-run", created_at="2026-01-31T02:00:00.123Z", finished_at="2026-01-31T02:00:02Z",
)  # fmt: skip


def with_record(order: PatchOperation) -> PatchOperation:
    """Return a task with the record that the control plane makes of its report."""
    patch = patch_description.Patch(outcome=order.outcome, report=order.report)
    verdict = TargetVerdict(level="success" if order.outcome in GOOD else "failed", changed=None)
    return replace(order, record=patch_description.record(patch, verdict, result_record.of()))


def told(operation: PatchOperation) -> dict[str, object]:
    return {key: value for key, value in summary(operation).items() if value not in (None, "", [])}


def test_summary_of_an_ended_order_has_the_expected_fields() -> None:
    assert told(ENDED) == {
        "order": "patch-1",
        "what": "dry run, changes nothing",
        "where": "container 101, by a",
        "status": "failed",
        "outcome": "script_failed",
        "reason": "It ended with 4.",
        "what to do": "Read 'nanny-ops patch log patch-1 --stderr'.",
        "exit code": 4,
        "took": "1.2 s",
        "ordered": "2026-01-31 02:00:00 UTC",
        "ended": "2026-01-31 02:00:02 UTC",
    }


@pytest.mark.parametrize("outcome", ["ok", "nothing_to_do", "of_a_newer_release", ""])
def test_only_known_failures_come_with_advice(outcome: str) -> None:
    assert "what to do" not in told(replace(ENDED, outcome=outcome))


@pytest.mark.parametrize(
    ("outcome", "back", "title"),
    [
        ("ok", None, "Packages changed"),
        ("unhealthy", False, "Packages changed"),
        ("rolled_back", True, "Packages rolled back"),
        ("rollback_failed", True, "Packages rolled back"),
    ],
)
def test_rolled_back_packages_are_not_titled_as_changed(
    capsys: pytest.CaptureFixture[str], outcome: str, back: bool | None, title: str
) -> None:
    package = PackageChange(name="bash", old_version="1", version="2")
    report = PatchReport(rolled_back=back)
    show_order(replace(ENDED, mode="apply", outcome=outcome, package_list=[package], report=report), as_json=False)
    assert title in [line.strip() for line in capsys.readouterr().out.splitlines()]


def test_saved_evidence_is_shown_by_its_end_with_the_decisive_line_and_as_text(
    capsys: pytest.CaptureFixture[str],
) -> None:
    log = "\n".join(["No such zone", *(f"line {number}" for number in range(30)), "\x1b[2Jgone"])
    saved = SavedEvidence(subject="shop.service", kind="log", text=log, line="No such zone")
    show_order(replace(ENDED, report=PatchReport(evidence=[saved])), as_json=False)
    out = capsys.readouterr().out
    assert [text for text in ("shop.service: log", "No such zone", "line 29", "Add --json") if text not in out] == []
    assert [text for text in ("line 3\n", "\x1b") if text in out] == []


def test_a_log_that_an_earlier_release_stored_as_one_line_is_shown_in_lines(capsys: pytest.CaptureFixture[str]) -> None:
    saved = SavedEvidence(subject="shop.service", kind="log", text="first\ufffdsecond")
    show_order(replace(ENDED, report=PatchReport(evidence=[saved])), as_json=False)
    assert "says      first\n          second\n" in capsys.readouterr().out


def test_patch_show_never_advises_to_run_itself() -> None:
    codes = [name for name, code in CODES.items() if "patch show" in code.remedy]
    assert codes
    verdict = TargetVerdict(level="warning", reasons=[VerdictReason(code=code) for code in codes])
    assert "what to do" not in told(replace(ENDED, outcome="ok", verdict=verdict))


def test_a_snapshot_that_was_removed_protects_nothing(capsys: pytest.CaptureFixture[str]) -> None:
    gone = "snapshot nanny-1, which no longer exists\n"
    states = ((True, False, "snapshot nanny-1\n"), (False, False, gone), (True, True, gone))
    for kept, removed, says in states:
        shield = Protection(kind="snapshot", name="nanny-1", kept=kept, removed_since=removed)
        show_order(replace(ENDED, report=PatchReport(protection=shield)), as_json=False)
        assert says in capsys.readouterr().out


def test_open_order_summary_shows_expiry_and_package_limits() -> None:
    waiting = replace(ORDER, created_at=stamp(now()), only=["bash", "tar"], security_only=True)
    lines = told(waiting)
    assert (lines["what"], lines["where"]) == ("apply", "the host itself, by a")
    assert (lines["only"], lines["limited to"]) == (["bash", "tar"], "security updates")
    assert "lapses" in lines
    assert "ended" not in lines


def test_running_order_summary_mentions_an_offline_agent() -> None:
    silent = replace(ORDER, status="running", silent_since="2026-01-31T02:00:02Z")
    assert told(silent)["no contact"] == (
        "the agent has not responded since 2026-01-31 02:00:02 UTC; the script may still be running"
    )


def test_ended_order_still_holding_its_target_shows_the_release_command() -> None:
    kept = str(told(replace(ENDED, status="cancelled", holds_until=stamp(now() + timedelta(hours=2))))["target"])
    assert "nanny-ops patch release patch-1" in kept
    for other in (replace(ENDED, holds_until="2026-01-31T02:00:02Z"), ORDER):
        assert "target" not in told(other)


def test_why_an_order_waits_names_the_agent_and_the_way_out() -> None:
    agent = {"hostname": "pve1", "status": "active", "health_status": "offline"}
    away = idle_notice(ORDER, {**agent, "last_seen": stamp(now() - timedelta(minutes=20, seconds=1))})
    assert "pve1 has not fetched this task yet (offline, last seen 20 min ago)" in away
    assert "nanny-ops patch cancel patch-1" in away
    assert "never seen" in idle_notice(ORDER, {**agent, "last_seen": None})


@pytest.mark.parametrize("rebooted", [False, True])
def test_reboot_and_restarts_are_asked_for_only_until_the_reboot(
    capsys: pytest.CaptureFixture[str], rebooted: bool
) -> None:
    report = PatchReport(reboot_required=True, services=["nginx.service"])
    show_order(replace(ENDED, report=report, rebooted_since=rebooted), as_json=False)
    shown = capsys.readouterr().out
    assert ("needs a reboot" in shown) is not rebooted
    assert ("to be restarted" in shown) is not rebooted


def test_guest_that_lost_a_service_gets_the_command_for_its_rollback() -> None:
    verdict = TargetVerdict(level="degraded", reasons=[VerdictReason(code="service_lost")])
    order = replace(ENDED, outcome="ok", verdict=verdict, advice=["Next: nothing more is done to it until you act."])
    assert "nanny-ops snapshot rollback 101" in summary(order)["what to do"]


def test_notes_are_sentences_and_no_list(capsys: pytest.CaptureFixture[str]) -> None:
    show_order(replace(ENDED, report=PatchReport(notes=["Run it as root.", "A hook failed."])), as_json=False)
    assert "Run it as root. A hook failed." in capsys.readouterr().out


@pytest.mark.parametrize(
    ("old", "words"), [("2.0", "downgraded from 2.0 to 1.0"), ("1.0", "downgraded to the previous")]
)
def test_the_image_of_a_downgrade_is_not_called_updated(
    capsys: pytest.CaptureFixture[str], old: str, words: str
) -> None:
    image = ImageUpdate(project="shop", service="web", image="app:1", old_version=old, version="1.0")
    order = replace(ENDED, downgrade=Downgrade(packages=["image:app:1"]), report=PatchReport(images=[image]))
    show_order(order, as_json=False)
    assert words in capsys.readouterr().out


@pytest.mark.parametrize(("digest", "words"), [("", "the check for an update"), ("sha256:1", "the update")])
def test_a_failed_pull_is_a_failed_update_only_if_an_update_is_known(
    capsys: pytest.CaptureFixture[str], digest: str, words: str
) -> None:
    image = ImageUpdate(project="shop", service="web", image="app:1", why="not_pulled", digest=digest)
    order = replace(ENDED, mode="apply", outcome="nothing_to_do", report=PatchReport(images=[image]))
    patch_result.show_task("web1", with_record(order))
    assert capsys.readouterr().out.splitlines()[0] == f"web1: {words} of app:1 failed"
    assert patch_wait.has_failed_updates(order)


@pytest.mark.parametrize(
    ("repaired", "outcome", "count"), [(True, "ok", 2), (False, "ok", 0), (True, "rolled_back", 0)]
)
def test_a_repair_that_lasts_is_named(
    capsys: pytest.CaptureFixture[str], repaired: bool, outcome: str, count: int
) -> None:
    damage = Interrupted(what="nginx (unpacked)", repaired=repaired)
    report = PatchReport(interrupted=damage, rolled_back=outcome == "rolled_back")
    order = replace(ENDED, mode="apply", outcome=outcome, report=report)
    patch_result.show_task("web1", with_record(order))
    show_order(order, as_json=False)
    assert capsys.readouterr().out.count(damage.what) == count
