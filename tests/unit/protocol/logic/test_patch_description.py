"""The headline and the fields of one patch."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.protocol import record_text
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.logic import patch_description, patch_facts
from nanny_ops.protocol.logic.patch_description import Patch
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import Caution, PatchReport, ProbeResult, Protection, RemainingPackage, Watch
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.search import HeldVersion, SearchRecord, Try
from nanny_ops.protocol.verdict import TargetVerdict, VerdictReason

CHANGES = [
    PackageChange(name="curl", old_version="1", version="2", security=False),
    PackageChange(name="openssl", old_version="1", version="2", security=True),
]
SAFE = PatchReport(protection=Protection(kind="snapshot", name="nanny-1", ours=True), watch=Watch(result="healthy"))
GOOD = Patch(outcome="ok", vmid="101", changes=CHANGES, report=SAFE)
SUCCESS = TargetVerdict(level="success", changed=True)


def verdict_with(code: str, **fields: Any) -> TargetVerdict:
    reason = VerdictReason(code=code, **fields)
    return TargetVerdict(level=reason.entry.level, reasons=[reason], changed=True)


def record(patch: Patch, verdict: TargetVerdict = SUCCESS) -> ResultRecord:
    return patch_description.record(patch, verdict, verdict.record())


def test_successful_patch_states_its_safeguards_in_one_line() -> None:
    assert record(GOOD).headline == "2 updates installed"
    assert record_text.labelled(record(GOOD)) == [
        "Installed: openssl (security), curl",
        "Safeguards: snapshot taken; health check passed",
    ]


def test_patch_without_safeguards_says_so() -> None:
    assert record(replace(GOOD, report=PatchReport())).values("safeguards") == [
        "no snapshot or backup; no health check"
    ]


def test_patch_with_nothing_to_install_has_no_fields() -> None:
    assert record(Patch(outcome="nothing_to_do")) == ResultRecord(headline="nothing to update")


@pytest.mark.parametrize(
    ("code", "headline"),
    [
        ("health_unknown", "updated, but the health check could not run"),
        ("failed_later", "updated, but a service failed later"),
        ("loss_stays", "rolled back, but a service still fails"),
    ],
)
def test_later_failure_overrules_the_health_check_of_the_patch(code: str, headline: str) -> None:
    found = record(GOOD, verdict_with(code))
    assert (found.headline, "health check passed" in str(found.values("safeguards"))) == (headline, False)


def test_patch_that_its_rollout_rolled_back_lists_nothing_as_installed() -> None:
    found = record(replace(GOOD, report=replace(SAFE, reboot_required=True)), verdict_with("rolled_back"))
    assert found.headline == "rolled back after a failed update"
    assert not found.only("installed", "pending", "safeguards").fields


def test_record_after_a_search_lists_the_updates_of_all_kept_test_installations() -> None:
    tries = [Try(order_id="a", result="failed"), *(Try(order_id=key, result="passed", updates=1) for key in "bc")]
    search = SearchRecord(tries=tries, stop="done", held=[HeldVersion(name="shop", version="2", proof="guest")])
    first = replace(GOOD, changes=CHANGES[:1], report=replace(SAFE, restarted=["nginx.service"]))
    found = record(replace(GOOD, changes=CHANGES[1:], kept=[first]), replace(SUCCESS, search=search))
    assert found.headline == "rolled back, then updated without shop"
    assert (found.values("installed"), found.values("restarted")) == (["openssl (security), curl"], ["nginx.service"])


def test_candidates_are_held_until_the_cause_is_known_or_a_newer_version_comes() -> None:
    held = [HeldVersion(name="shop", version="2", proof="undecided")]
    search = SearchRecord(tries=[Try(order_id="a", result="failed")], stop="done", held=held)
    assert record(GOOD, replace(SUCCESS, search=search)).values("held") == [
        "shop 2, until the faulty update is found, or a newer version is available"
    ]


def test_skipped_update_and_warning_appear_once_if_the_verdict_states_them() -> None:
    left = [RemainingPackage(name="tls", why="kept_back", security=True), RemainingPackage(name="vim", why="held")]
    caution = Caution(code="repository_missing", text="The repository of Proxmox VE is missing.")
    reasons = [
        VerdictReason(code="security_updates_left", names=["tls"]),
        VerdictReason(code=caution.code, detail=caution.text),
    ]
    patch = replace(GOOD, report=replace(SAFE, left=left, cautions=[caution]))
    text = "\n".join(record_text.labelled(record(patch, TargetVerdict(level="warning", reasons=reasons))))
    assert [text.count(words) for words in ("tls", "vim (held by the package manager)", "is missing")] == [1, 1, 1]


@pytest.mark.parametrize(("rebooted", "pending"), [(False, ["a reboot is required (linux)"]), (True, [])])
def test_required_reboot_is_pending_until_the_reboot(rebooted: bool, pending: list[str]) -> None:
    report = replace(SAFE, reboot_required=True, reboot_why=["linux"])
    assert record(replace(GOOD, report=report, rebooted_since=rebooted)).values("pending") == pending


def test_dry_run_lists_its_updates_as_pending_unless_a_table_shows_them() -> None:
    found = record(Patch(outcome="ok", is_dry_run=True, changes=CHANGES))
    assert found.headline == "2 updates pending, including 1 security update"
    assert record_text.labelled(found) == ["Pending: openssl (security), curl"]
    assert patch_description.beside_table(found, CHANGES).fields == []


def test_downgrade_lists_versions_and_no_unselected_updates() -> None:
    report = replace(SAFE, left=[RemainingPackage(name="vim", why="not_selected")])
    changes = [PackageChange(name="shop", old_version="2", version="1", action="downgrade")]
    found = record(replace(GOOD, downgrade=Downgrade(packages=["shop"]), changes=changes, report=report))
    assert (found.headline, found.values("downgraded")) == ("downgraded shop", ["shop 2 to 1"])
    assert not found.only("installed", "pending").fields


def test_release_upgrade_counts_its_packages() -> None:
    found = record(replace(GOOD, release_upgrade=ReleaseUpgrade(to="13")))
    assert (found.headline, found.values("installed")) == ("upgraded to Debian 13", ["2 packages changed"])


def test_failed_probe_is_neither_a_passed_nor_a_missing_health_check() -> None:
    report = PatchReport(probes=[ProbeResult(name="tcp", healthy=False)])
    assert patch_facts.of(report, changed=True, rebooted=False) == {"no_snapshot": []}


@pytest.mark.parametrize("is_dry_run", [False, True])
def test_only_the_script_says_whether_it_copies_overwritten_files(is_dry_run: bool) -> None:
    text = "The update of shop overwrites what was changed on this system: /lib/shop.service."  # as in 0.9.0
    report = replace(SAFE, cautions=[Caution(code="overwritten", subject="/lib/shop.service", text=text)])
    assert list(record(replace(GOOD, report=report, is_dry_run=is_dry_run)).values("note")) == [text]
    in_run_report = patch_facts.as_record(patch_facts.of(report, changed=True, rebooted=False))
    assert list(in_run_report.values("note")) == ["local changes were overwritten: /lib/shop.service"]
