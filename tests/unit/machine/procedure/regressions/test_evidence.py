"""The evidence that a node gathers for a symptom, and the blame that follows from it."""

import pytest

from nanny_ops.diagnosis import blame
from nanny_ops.machine.procedure.health import uses
from nanny_ops.machine.procedure.health.uses import Use
from nanny_ops.machine.procedure.regressions import faults, ledger, used_updates
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.protocol.patch_report import SavedEvidence
from nanny_ops.protocol.regression import ENDED, FAILS, UNUSED
from tests.unit.machine.procedure.regressions.guest import APP, DAY, HOUR, JOB, Guest

NO_NAS = "curl: (7) Failed to connect to nas port 8080 after 0 ms: Couldn't connect to server"


def fail_with(guest: Guest, line: str, earlier: str = "") -> None:
    guest.rows["evidence"] = [earlier, "--", f"Starting {JOB}...", line, f"{JOB}: Failed with result 'exit-code'."]
    guest.run_job(works=False)


@pytest.mark.parametrize(
    ("line", "around", "level", "words"),
    [
        ("tool: unrecognized option '--by-name'", "", "regression", "first use"),
        ("curl: (35) OpenSSL: error:0A000410:SSL routines::sslv3 alert handshake failure", "", "regression", "first"),
        (f"{NO_NAS}\n{JOB}: Main process exited, code=dumped, status=11/SEGV", "", "regression", "first use"),
        ("TypeError: fetch failed: connect ECONNREFUSED", "", "note", "could not be reached"),
        ("cat: /run/a/out: No such file or directory", "absent {now} /run/a/out", "suspicion", "does not exist"),
        (NO_NAS, "", "note", "could not be reached"),
        ("curl: (6) Could not resolve host: nas", "", "note", "resolved"),
        ("curl: (60) SSL certificate problem: certificate has expired", "", "note", "expired"),
        ("tar: /backup/a.tar: Cannot write: No space left on device", "", "note", "full"),
        ("tar: /backup/a.tar: Wrote only 4096 of 10240 bytes", "full /backup", "note", "/backup is full"),
        ("tool: failed", "full /backup", "regression", "first use"),
        ("tool: failed", "full /", "suspicion", "/ is full"),
        (f"{JOB}: Main process exited, code=killed, status=9/KILL", "", "note", "killed"),
        ("cat: /srv/in/a: No such file or directory", "absent 1 /srv/in/a", "note", "/srv/in/a does not exist"),
        ("cat: /usr/share/a: No such file or directory", "absent 1 /usr/share/a", "regression", "first use"),
        ("cat: /etc/b/a: No such file or directory", "absent {now} /etc/b/a", "note", "does not exist"),
        ("cat: /srv/a: Permission denied", "present {now} 1 /srv/a", "note", "may not use /srv/a"),
        ("cat: /srv/a: Permission denied", "present 1 1 /srv/a", "suspicion", "permission"),
        ("ImportError: cannot import name 'url_quote'", "edited {now} /opt/a/b.dist-info", "note", "b.dist-info"),
        ("ImportError: cannot import name 'url_quote'", "edited 1 /opt/a/b.dist-info", "regression", "first use"),
    ],
)
def test_a_first_run_that_fails_blames_the_patch_unless_something_else_explains_it(
    guest: Guest, line: str, around: str, level: str, words: str
) -> None:
    guest.rows["other_causes"] = [around.format(now=guest.now())]
    fail_with(guest, line)
    found = guest.judged(JOB)
    assert found.level == level
    assert words in found.reason


def test_an_error_explains_a_failure_although_the_log_has_had_it_before(guest: Guest) -> None:
    fail_with(guest, NO_NAS, earlier=f"{NO_NAS}\n{JOB}: Failed with result 'exit-code'.")
    assert guest.judged(JOB).level == "note"


def test_an_error_that_good_runs_have_too_explains_nothing(guest: Guest) -> None:
    chronic = "sudo: unable to resolve host web: Name or service not known"
    fail_with(guest, chronic, earlier=f"{chronic}\nFinished {JOB}.")
    assert guest.judged(JOB).level == "regression"


def test_a_peer_that_was_away_hides_no_fault_that_shows_afterwards(guest: Guest) -> None:
    fail_with(guest, NO_NAS)
    assert guest.judged(JOB).level == "note"
    fail_with(guest, "tool: unrecognized option '--by-name'")
    assert guest.judged(JOB).level == "regression"


def test_a_job_that_had_worked_with_an_update_and_an_edit_blames_neither(guest: Guest) -> None:
    guest.edits = [f"edited {guest.now()} /etc/export.conf"]
    for works in (True, False, False, False):
        guest.run_job(works=works)
    assert guest.judged(JOB) == blame.Blame("note", blame.HAD_WORKED)


@pytest.mark.parametrize(("path", "level"), [("/etc/app/app.conf", "note"), ("/etc/apparmor.d/other", "regression")])
def test_only_an_edit_of_its_own_settings_explains_the_end_of_a_service(guest: Guest, path: str, level: str) -> None:
    guest.versions["plugin"] = "1"
    guest.edits, guest.state = [f"edited {guest.now()} {path}"], "failed"
    assert guest.judged(APP).level == level


def test_an_edit_after_the_first_failure_explains_nothing(guest: Guest) -> None:
    guest.run_job(works=False)
    guest.edits = [f"edited {guest.after(HOUR).now()} /etc/export.conf"]
    assert [one.name for one in guest.firm()[JOB].later_changes] == ["/etc/export.conf"]


@pytest.mark.parametrize(("has_run_anew", "level"), [(False, "regression"), (True, "note")])
def test_a_service_that_kept_running_first_uses_a_module_at_its_next_start(
    guest: Guest, has_run_anew: bool, level: str
) -> None:
    guest.started, guest.rows["uses"] = guest.now(), [f"{APP} module other 0"]
    guest.patch(other="3")
    guest.started = guest.after(DAY).now()
    if has_run_anew:
        guest.check()
    guest.state = "failed"
    assert guest.judged(APP).level == level


@pytest.mark.parametrize(("is_end_seen", "pause"), [(True, 0), (False, 0), (True, 9 * DAY)])
def test_the_next_version_with_the_same_fault_is_found_at_its_first_run(
    guest: Guest, is_end_seen: bool, pause: int
) -> None:
    for _ in range(3):
        guest.run_job(works=False)
    guest.check()
    guest.patch("downgrade", tool="1")
    guest.run_job(works=True)
    if is_end_seen:
        guest.check()
    guest.after(pause).patch(tool="3")
    guest.run_job(works=False)
    found = guest.firm()[JOB]
    assert (found.state, [one.version for one in blame.judge(found).likely]) == (FAILS, ["3"])


def test_an_update_that_a_downgrade_has_cleared_is_no_suspect_once_it_is_back(guest: Guest) -> None:
    guest.run_job(works=False)
    guest.check()
    guest.patch("downgrade", tool="1")
    guest.run_job(works=False)
    guest.check()
    guest.patch(tool="2")
    guest.run_job(works=False)
    assert guest.judged(JOB) == blame.Blame("note", blame.CLEARED)


def test_the_earlier_days_count_although_the_patch_removes_their_log(guest: Guest) -> None:
    def install() -> list[dict[str, str]]:
        guest.runs.clear()
        return [{"name": "tool", "version": "3"}]

    guest.after(9 * DAY).run_job(works=True)
    guest.after(HOUR).run_patch(install)
    guest.run_job(works=False)
    assert guest.firm()[JOB].count_before.good == 2


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("line", "owner", "ties"),
    [
        ("undefined symbol in /usr/sbin/doord", "door", set()),
        ("NameError: name 'x' is not defined in /usr/lib/parser.py", "parser", {"named", "module"}),
        ("yaml.ScannerError: mapping values are not allowed in /usr/lib/parser.py", "parser", {"logged", "module"}),
        ("SSL_accept error from a client", "libssl3", {"logged", "dependency"}),
        ("cannot parse /etc/ssl/notes.txt", "libssl3", {"dependency"}),
        ("invalid time zone", "tzdata", set()),
    ],
)
def test_an_error_only_ranks_the_updates_that_its_service_uses(line: str, owner: str, ties: set) -> None:
    clue = SavedEvidence(subject=APP, kind="log", text=line, line=line)
    used = [Use(APP, "module", "parser", 0), Use(APP, "library", "libssl3", 20)]
    found = used_updates.ranked([f"named {owner}"] if "/usr/" in line else [], used, [], {owner: "2"}, clue)
    assert {one.why for one in found} == ties


@pytest.mark.safeguard
@pytest.mark.parametrize("script", ["evidence", "other_causes", "uses", "owners", "changes"])
def test_a_failed_reading_blames_nothing_and_is_repeated(guest: Guest, script: str) -> None:
    fail_with(guest, NO_NAS)
    guest.timeouts.add(script)
    result = guest.check()
    assert result.regressions == []
    assert JOB in result.unread[-1]
    guest.timeouts.clear()
    assert "could not be reached" in guest.judged(JOB).reason


def test_a_symptom_waits_while_the_admins_edits_are_unknown(guest: Guest) -> None:
    guest.run_job(works=False)
    guest.edits = ["unread"]
    assert guest.check().regressions == []
    guest.edits = []
    assert set(guest.firm()) == {JOB}


def test_a_service_that_may_have_been_stopped_is_not_blamed(guest: Guest) -> None:
    guest.state, guest.timeouts = "failed", {"last_words"}
    result = guest.check()
    assert (result.regressions, len(result.unread)) == ([], 1)
    guest.patch(other="3")
    guest.timeouts.clear()
    assert set(guest.firm()) == {APP}


def test_the_symptoms_of_one_service_share_a_reading(guest: Guest) -> None:
    readings = Readings(guest.play.target)
    guest.scripts.clear()
    assert readings.ask("", uses.query(["app"], APP)) == readings.ask("", uses.query(["app"], APP))
    assert guest.scripts == ["uses"]


def test_symptoms_that_wait_for_the_next_check_are_counted(guest: Guest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ledger, "MAX_SEARCHES", 1)
    guest.run_job(works=False)
    guest.state = "failed"
    assert guest.check().unread == ["The next check will look into 1 further symptom."]
    assert set(guest.firm()) == {APP, JOB}


def test_a_fault_that_has_ended_does_not_grow_with_later_patches(guest: Guest) -> None:
    for works in (False, True):
        guest.run_job(works=works)
        guest.check()
    guest.after(DAY).patch(other="3", tool="3")
    guest.check()
    assert [one.ended for one in faults.of(guest.period(), guest.now())] == [guest.runs[1][0]]


@pytest.mark.parametrize(("action", "version", "likely"), [("downgrade", "1", ["other"]), ("upgrade", "3", [])])
def test_only_a_downgrade_convicts_a_suspect(guest: Guest, action: str, version: str, likely: list) -> None:
    guest.rows["uses"] = [f"{JOB} called tool 0", f"{JOB} called other 0"]
    guest.edits = ["source tool tool", "source other other"]
    guest.patch(tool="2.1", other="2.1")
    guest.run_job(works=False)
    guest.check()
    guest.patch(action, other=version)
    guest.run_job(works=True)
    found = guest.judged(JOB)
    assert [one.name for one in found.likely] == [one.name for one in found.held] == likely


@pytest.mark.parametrize(("signal", "state"), [("job", UNUSED), ("error_line", ENDED)])
def test_earlier_failures_do_not_outlast_a_downgrade_that_the_guest_misdates(
    guest: Guest, signal: str, state: str
) -> None:
    guest.edits, guest.logged = [f"installed {guest.now() - DAY} tool"], (signal, JOB, "", JOB)
    for _ in range(5):
        guest.run_job(works=False)
    assert [one.state for one in guest.check().regressions] == [FAILS]
    guest.patch("downgrade", tool="1")
    assert [one.state for one in guest.check().regressions] == [state]


def test_a_downgrade_clears_nothing_until_its_service_is_restarted(guest: Guest) -> None:
    guest.started, guest.logged = guest.now(), ("request", APP, "", "GET /")
    guest.runs *= 20
    for _ in range(5):
        guest.run_job(works=False)
    guest.check()
    guest.patch("downgrade", app="1")
    guest.run_job(works=False)
    assert [(one.name, one.is_cleared) for one in guest.judged("GET /").held] == [("app", False)]
    guest.started = guest.after(HOUR).now()
    assert guest.firm()["GET /"].state == UNUSED
    guest.run_job(works=False)
    assert guest.judged("GET /").suspects == []


def test_a_service_that_has_not_loaded_an_update_is_not_said_to_have_worked_with_it(guest: Guest) -> None:
    guest.started, guest.rows["uses"] = guest.now(), [f"{APP} module other 0"]
    guest.patch(other="3")
    guest.state = "failed"
    assert guest.judged(APP) == blame.Blame("note", blame.MAY_HAVE_WORKED)
