"""Updates that somebody else has installed."""

import os
import subprocess
import time
from pathlib import Path

import pytest

from nanny_ops.diagnosis import foreign_words
from nanny_ops.machine.investigation import patch_reading
from nanny_ops.machine.procedure.regressions import changes
from nanny_ops.machine.procedure.target_query import QueryResult
from nanny_ops.protocol.regression import APT, ENDED, UNATTENDED
from tests.support.processes import TIME_LIMIT
from tests.unit.machine.procedure.regressions.guest import APP, DAY, HOUR, JOB, Guest


def install(guest: Guest, name: str, version: str = "3", installer: str = UNATTENDED, user: str = "-") -> None:
    """Install a version that also writes the package's settings; apt's history has it if it has an installer."""
    now = guest.after(HOUR).now()
    guest.edits += [f"installed {now} {name}", f"edited {now + 1} /etc/{name}/{name}.conf"]
    if installer:
        guest.edits += [
            f"upgraded {name}:amd64 {guest.versions[name]} {version}",
            f"run {now} {now + 5} {installer} {user}",
        ]
    guest.after(HOUR).versions[name] = version


@pytest.mark.parametrize(
    ("installer", "user", "words"),
    [
        (UNATTENDED, "-", "unattended-upgrades installed tool at 20"),
        (APT, "backup", "the user backup installed tool"),
        (APT, "$(reboot)", "somebody installed tool"),
        ("", "-", "not known by whom"),
    ],
)
def test_a_foreign_update_is_named_with_its_installer(guest: Guest, installer: str, user: str, words: str) -> None:
    guest.run_job(works=True)
    install(guest, "tool", "3", installer, user)
    guest.run_job(works=False)
    found = guest.firm()[JOB]
    assert (found.patch_id, found.later_changes) == ("job-1", [])
    assert [(one.old_version, one.version) for one in found.suspects] == [("2", "3")]
    assert words in foreign_words.installation("tool", found.suspects[0].foreign)


def test_an_investigation_knows_it_before_any_check(guest: Guest) -> None:
    install(guest, "app")
    guest.state = "failed"
    (found,) = patch_reading.compared(guest.play.target, guest.period(), guest.play.now()).regressions
    assert (found.subject, found.suspects[0].foreign.installer) == (APP, UNATTENDED)


@pytest.mark.safeguard
@pytest.mark.parametrize("case", ["unused", "downgrade", "ours", "forged"])
def test_only_a_used_and_installed_update_of_another_installer_is_listed(guest: Guest, case: str) -> None:
    guest.run_job(works=True)
    installer = {"downgrade": "", "ours": changes.OURS}.get(case, UNATTENDED)
    install(guest, "other" if case == "unused" else "tool", "1" if case == "downgrade" else "3", installer)
    if case == "forged":
        guest.versions["tool"] = "2"
    for _ in range(3):
        guest.run_job(works=False)
    assert not any(one.foreign for one in guest.firm()[JOB].suspects)


@pytest.mark.parametrize(("is_edited", "cause"), [(False, ["app 3"]), (True, [])])
def test_a_foreign_update_whose_service_does_not_start_is_the_cause(guest: Guest, is_edited: bool, cause: list) -> None:
    guest.edits += [f"edited {guest.now()} /etc/app/local.conf"] * is_edited
    install(guest, "app")
    guest.started = guest.after(-HOUR).now()
    guest.end_service("exit-code", 1, "fatal: no cipher is available")
    assert guest.after(HOUR).cause(APP) == cause


@pytest.mark.parametrize("days", [2, 20])
@pytest.mark.parametrize("fails_before", [True, False])
def test_a_patch_that_another_installer_has_left_nothing_to_do_is_observed(
    guest: Guest, days: int, fails_before: bool
) -> None:
    guest.after(days * DAY).run_job(works=True)
    install(guest, "tool")
    if fails_before:
        guest.run_job(works=False)
    assert guest.after(HOUR).run_patch(list).regression_check.patch_ids == ["job-2"]
    guest.run_job(works=False)
    assert [one.version for one in guest.firm()[JOB].suspects] == ["3"]


def test_a_crash_that_a_further_version_brings_back_is_put_down_to_that(guest: Guest) -> None:
    guest.logged, guest.runs = ("process", APP, "", APP), []
    for version in ("3", "4"):
        install(guest, "app", version)
        for _ in range(3):
            guest.run_job(works=False)
        assert [one.version for one in guest.firm()[APP].suspects] == [version]
        install(guest, "app", "1", "")
        assert guest.after(DAY).firm()[APP].state == ENDED


@pytest.mark.parametrize("was_checked", [True, False])
def test_the_version_that_a_downgrade_brings_back_is_not_blamed(guest: Guest, was_checked: bool) -> None:
    install(guest, "tool")
    guest.check()
    guest.run_job(works=False)
    if was_checked:
        guest.check()
    install(guest, "tool", "2", "")
    assert [one.version for one in guest.firm()[JOB].suspects] == (["3"] if was_checked else [])


def test_a_guest_that_updates_itself_is_observed_before_its_first_update(guest: Guest) -> None:
    caution = '{"kind":"warning","code":"automatic_updates","subject":"dnf-automatic","text":"It runs."}'
    guest.after(20 * DAY).run_job(works=True)
    guest.after(HOUR).run_patch(list, f"nanny-note {caution}\n")
    install(guest, "tool", "3", "")
    guest.run_job(works=False)
    assert guest.firm()[JOB].suspects[0].foreign


def test_any_other_patch_with_nothing_to_do_is_not(guest: Guest) -> None:
    assert guest.run_patch(list).regression_check is None
    assert [patch.id for patch in guest.period().patches] == ["job-1"]


def test_each_check_asks_apt_for_the_way_back_until_it_was_taken(guest: Guest) -> None:
    install(guest, "tool")
    guest.run_job(works=False)
    for answer, words in (("found tool=2", ["tool=2"]), ("none", []), ("", None), ("found tool=2;reboot", None)):
        guest.rows["old_versions"] = [answer]
        assert guest.firm()[JOB].suspects[0].foreign.old_versions == words
    install(guest, "tool", "2", "")
    guest.run_job(works=True)
    assert guest.firm()[JOB].state == ENDED


def test_the_script_reads_the_history_of_apt(tmp_path: Path) -> None:
    now = int(time.time())
    at = time.strftime("%F  %T", time.gmtime(now))
    upgrade = "Upgrade: app:amd64 (1:1-1, 1:1-2), tool:amd64 (1, 2)"
    callers = [
        "/usr/bin/unattended-upgrade",
        "apt install unattended-upgrades\nRequested-By: backup (1000)",
        "apt-get -q -y -c /tmp/a/apt.conf -o=DPkg::Lock::Timeout=60 upgrade",
    ]
    entries = [f"Start-Date: {at}\nCommandline: {caller}\n{upgrade}\nEnd-Date: {at}\n" for caller in callers]
    (tmp_path / "history.log").write_text("\n".join([entries[0].replace(at, "2001-01-01  00:00:00"), *entries]))
    argv = [word.replace("/var/log/apt", str(tmp_path)) for word in changes.query(now).argv]
    env = os.environ | {"TZ": "UTC"}  # a local time is ambiguous when summer time ends
    output = subprocess.run(argv, env=env, capture_output=True, text=True, check=True, timeout=TIME_LIMIT).stdout
    upgrades = {"app": ("1:1-1", "1:1-2"), "tool": ("1", "2")}
    expected = [
        changes.Run(now, now, *who, upgrades) for who in ((UNATTENDED, ""), (APT, "backup"), (changes.OURS, ""))
    ]
    assert changes.read(QueryResult(code=0, output=output)).runs == expected


def test_only_a_package_has_an_architecture() -> None:
    assert [changes.bare(name) for name in ("libc6:i386", "app:notes")] == ["libc6", "app:notes"]
