"""The facts that a node gathers for a symptom, and the cause that follows from them."""

import os
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.diagnosis import failure_cause
from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health import uses
from nanny_ops.machine.procedure.health.uses import Use
from nanny_ops.machine.procedure.regressions import changes, faults, search_scope, tracking, used_updates
from nanny_ops.machine.procedure.regressions.period import PeriodStore
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.regression import ENDED, FAILS, UNUSED
from tests.support.processes import TIME_LIMIT
from tests.unit.machine.procedure.regressions.guest import APP, DAY, HOUR, JOB, Guest
from tests.unit.machine.procedure.stage import ended

NO_NAS = "curl: (7) Failed to connect to nas port 8080 after 0 ms: Couldn't connect to server"
BAD_OPTION = "tool: unrecognized option '--by-name'"
MODULE = "/usr/lib/python3/dist-packages/tool/core.py"
NO_CONTAINER = "echo Error response from daemon: No such container: shop >&2; exit 1"
NO_SYMBOL = "ImportError: /usr/lib/app/core.so: undefined symbol: app_init"
SEGV = f"{APP}: Main process exited, code=dumped, status=11/SEGV"


def fail_with(guest: Guest, line: str) -> None:
    guest.rows["evidence"] = ["", "--", f"Starting {JOB}...", line, f"{JOB}: Failed with result 'exit-code'."]
    guest.quote = line.splitlines()[-1]
    guest.run_job(works=False)


def test_a_job_that_fails_at_its_first_run_is_a_fact_that_no_control_plane_blames_on_an_update(guest: Guest) -> None:
    fail_with(guest, NO_NAS)
    found = guest.firm()[JOB]
    assert (found.quote, found.failures, failure_cause.direct(found)) == (NO_NAS, 1, None)
    assert found.is_weak


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("path", "error", "cause"),
    [
        (MODULE, "ModuleNotFoundError: No module named 'six'", ["tool 2"]),
        (MODULE, "TypeError: expected string or bytes-like object", []),
        ("/usr/local/bin/export.py", f"ImportError: cannot import name 'lod' from 'tool' ({MODULE})", []),
    ],
)
def test_an_exception_has_a_cause_only_if_an_updated_file_cannot_be_loaded(
    guest: Guest, path: str, error: str, cause: list[str]
) -> None:
    guest.rows["owners"] = ["named tool"]
    fail_with(guest, f'Traceback (most recent call last):\n  File "{path}", line 1\n    import six\n{error}')
    assert guest.cause(JOB) == cause


def test_a_crash_of_an_updated_program_marks_only_its_update(guest: Guest) -> None:
    guest.rows["uses"] = [f"{APP} unit app 0", f"{APP} module other 0"]
    guest.edits = ["source app app", "source other other"]
    guest.patch(app="3", other="3")
    guest.end_service("core-dump", signal.SIGSEGV, SEGV)
    assert guest.cause(APP) == ["app 3"]
    found = guest.firm()[APP]
    assert (found.is_weak, found.patch_id) == (False, "job-2")


@pytest.mark.safeguard
@pytest.mark.parametrize("case", ["kill", "full disk", "edit", "another program", "words only"])
def test_the_end_of_an_updated_service_has_no_cause_unless_its_own_program_crashed(guest: Guest, case: str) -> None:
    line = f"write failed: No space left on device\n{SEGV}" if case == "full disk" else SEGV
    result, status = {"kill": ("signal", 9), "words only": ("exit-code", 1)}.get(case, ("core-dump", 11))
    guest.end_service(result, status, line)
    if case == "edit":
        guest.edits = [f"edited {guest.now()} /etc/app/app.conf"]
    elif case == "another program":
        guest.rows["own_files"] = []
    assert guest.cause(APP) == []


def test_a_service_that_is_gone_without_a_log_line_is_reported_with_its_own_update(guest: Guest) -> None:
    guest.state = "failed"
    guest.check()
    found = guest.firm()[APP]
    assert (found.quote, found.failures, failure_cause.is_outage(found)) == ("", 2, True)
    assert [one.name for one in failure_cause.own_updates(found)] == ["app"]
    assert failure_cause.direct(found) is None


@pytest.mark.parametrize("case", ["first start", "has run", "edit before the patch", "edit of another service"])
def test_a_failed_start_has_a_cause_only_with_an_untried_update_and_unchanged_settings(guest: Guest, case: str) -> None:
    guest.started = guest.now()
    edited = guest.after(HOUR).now()
    guest.after(9 * DAY).patch(app="3")
    if case == "has run":
        guest.started = guest.now()
        guest.check()
    elif case != "first start":
        guest.edits = [f"edited {edited} /etc/{'app' if 'patch' in case else 'apparmor.d'}/local.conf"]
    guest.started = guest.after(DAY).now()
    guest.end_service("exit-code", 1, "fatal: no cipher is available")
    assert guest.cause(APP) == (["app 3"] if case in ("first start", "edit of another service") else [])


def test_an_open_symptom_begins_again_with_another_error_but_not_with_a_known_error(guest: Guest) -> None:
    began = []
    for line in (NO_NAS, NO_NAS.replace("0 ms", "7 ms"), BAD_OPTION, NO_NAS):
        fail_with(guest, line)
        began.append(guest.firm()[JOB].since)
    assert began[0] == began[1] < began[2] == began[3]
    assert (guest.firm()[JOB].quote, guest.firm()[JOB].failures) == (BAD_OPTION, 4)


def test_an_open_symptom_of_an_earlier_release_is_not_reported_again(guest: Guest) -> None:
    fail_with(guest, NO_NAS)
    began = guest.firm()[JOB].since
    PeriodStore(guest.play.directory, guest.play.node.vmid).write(replace(guest.period(), error_kinds={}))
    fail_with(guest, NO_NAS)
    assert guest.firm()[JOB].since == began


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
    assert (found.state, [one.version for one in found.suspects]) == (FAILS, ["3"])


def test_an_update_is_no_cause_once_the_failure_has_continued_without_it(guest: Guest) -> None:
    guest.rows["owners"] = ["named tool"]
    fail_with(guest, "/usr/bin/tool: symbol lookup error: /usr/lib/libtool.so.1: undefined symbol: run")
    assert guest.cause(JOB) == ["tool 2"]
    guest.patch("downgrade", tool="1")
    guest.run_job(works=False)
    guest.check()
    guest.patch(tool="2")
    guest.run_job(works=False)
    assert guest.cause(JOB) == []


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
    ("error", "owner", "ties"),
    [
        ("/usr/sbin/doord: undefined symbol: open", "door", set()),
        ("SyntaxError: invalid syntax in /usr/lib/parser.py", "parser", {"named", "module"}),
        ("error while loading shared libraries: libssl.so.3: cannot open", "libssl3", {"named", "dependency"}),
        ("", "libssl3", {"dependency"}),
    ],
)
def test_an_error_names_only_an_update_that_its_service_uses(error: str, owner: str, ties: set) -> None:
    used = [Use(APP, "module", "parser", 0), Use(APP, "library", "libssl3", 20)]
    found = used_updates.tied([f"named {owner}"] if "/usr/" in error else [], used, {owner: "2"}, error)
    assert {one.why for one in found} == ties


@pytest.mark.safeguard
@pytest.mark.parametrize("script", ["evidence", "own_files", "uses", "owners", "changes"])
def test_a_failed_reading_blames_nothing_and_is_repeated(guest: Guest, script: str) -> None:
    fail_with(guest, NO_NAS)
    guest.timeouts.add(script)
    result = guest.check()
    assert result.regressions == []
    assert JOB in result.unread[-1]
    guest.timeouts.clear()
    assert guest.firm()[JOB].quote == NO_NAS


def test_a_symptom_waits_while_the_admins_edits_are_unknown(guest: Guest) -> None:
    guest.run_job(works=False)
    guest.edits = ["unread"]
    assert guest.check().regressions == []
    guest.edits = []
    assert set(guest.firm()) == {JOB}


def test_a_crash_is_reported_without_a_cause_if_the_search_for_edits_has_timed_out(guest: Guest) -> None:
    guest.rows["uses"] = [f"{APP} unit app 0"]
    guest.rows["own_files"] = ["unread", "owner app"]
    guest.patch(app="3")
    guest.end_service("core-dump", signal.SIGSEGV, SEGV)
    assert guest.cause(APP) == []


@pytest.mark.parametrize(("ending", "is_unread"), [("exec sleep 60", True), ("exit 1", False)])
def test_the_script_reports_a_search_for_edits_that_times_out(tmp_path: Path, ending: str, is_unread: bool) -> None:
    """find also exits with 1 if a file vanishes during the search."""
    (tmp_path / "find").write_text(f"#!/bin/sh\necho edited 5 /srv/app.py\n{ending}\n")
    (tmp_path / "find").chmod(0o755)
    argv = shell.query("../regressions/own_files", "0", f"own={tmp_path}", seconds=30, max_output=1000).argv
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=TIME_LIMIT, check=True)
    assert done.stdout.splitlines() == [*["unread"] * is_unread, "edited 5 /srv/app.py", "end"]


@pytest.mark.parametrize(("code", "cause"), [(0, ["app 3"]), (1, [])])
def test_a_crash_has_a_cause_only_if_the_journal_can_be_read(
    guest: Guest, tmp_path: Path, code: int, cause: list[str]
) -> None:
    (tmp_path / "journalctl").write_text(f"#!/bin/sh\necho '{SEGV}'\nexit {code}\n")
    (tmp_path / "journalctl").chmod(0o755)
    argv = shell.query("evidence", "unit", APP, "0", seconds=15, max_output=1000, has_systemd=True).argv
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=TIME_LIMIT, check=True)
    assert done.stdout.endswith(f"{SEGV}\n\n--\n{SEGV}\n")
    guest.rows["uses"] = [f"{APP} unit app 0"]
    guest.patch(app="3")
    guest.end_service("core-dump", signal.SIGSEGV, SEGV)
    guest.rows["evidence"] = done.stdout.splitlines()
    assert guest.cause(APP) == cause


def output_of(query: Query, folder: Path, **programs: str) -> list[str]:
    """Run a script with stand-ins for some programs."""
    for name, text in programs.items():
        (folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name).chmod(0o755)
    environment = {"PATH": f"{folder}:{os.environ['PATH']}", "NANNY_ROOT": str(folder)}
    done = subprocess.run(query.argv, env=environment, capture_output=True, text=True, timeout=TIME_LIMIT, check=False)
    return done.stdout.splitlines()


@pytest.mark.parametrize(
    ("docker", "rows"),
    [("echo fatal >&2", ["fatal", "", "--", "fatal"]), (NO_CONTAINER, ["-- unread", "", "--"])],
)
def test_an_error_of_docker_is_not_the_log_of_a_container(tmp_path: Path, docker: str, rows: list[str]) -> None:
    query = shell.query("evidence", "container", "container:shop", "0", seconds=15, max_output=1000)
    assert output_of(query, tmp_path, docker=docker) == rows


@pytest.mark.parametrize(
    ("engine", "docker", "is_unread"), [("dockerd", ":", False), ("dockerd", NO_CONTAINER, True), ("sh", ":", True)]
)
def test_the_edits_of_a_container_are_unknown_without_its_mounts(
    tmp_path: Path, engine: str, docker: str, is_unread: bool
) -> None:
    for path, text in {"var/run/docker.sock": "", "proc/7/comm": f"{engine}\n"}.items():
        (tmp_path / path).parent.mkdir(parents=True)
        (tmp_path / path).write_text(text)
    query = shell.query("../regressions/own_files", "0", "container=shop", seconds=30, max_output=1000)
    assert output_of(query, tmp_path, docker=docker) == [*["unread"] * is_unread, "end"]


@pytest.mark.parametrize(("docker", "rows"), [("echo false", ["false"]), (NO_CONTAINER, ["unread"])])
def test_the_end_of_a_container_is_unknown_if_docker_fails(tmp_path: Path, docker: str, rows: list[str]) -> None:
    query = shell.query("../regressions/how_ended", "a1", seconds=15, max_output=100)
    assert output_of(query, tmp_path, docker=docker) == rows


@pytest.mark.parametrize(("gap", "cause"), [("", ["app 3"]), ("uses", []), ("packages", [])])
def test_a_crash_has_no_cause_if_another_package_may_be_missed(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, gap: str, cause: list[str]
) -> None:
    guest.rows["uses"] = [f"{APP} unit app 0", *["unread"] * (gap == "uses")]
    guest.patch(app="3")
    guest.end_service("core-dump", signal.SIGSEGV, SEGV)
    if gap == "packages":
        read = changes.read
        monkeypatch.setattr(changes, "read", lambda answer: replace(read(answer), versions={}))
    (found,) = guest.check().regressions
    direct = failure_cause.direct(found)
    assert [f"{one.name} {one.version}" for one in (direct.updates if direct else [])] == cause


@pytest.mark.parametrize("is_unread", [False, True])
def test_an_error_at_the_start_is_new_only_if_the_earlier_log_was_read(guest: Guest, is_unread: bool) -> None:
    error = "/usr/bin/app: symbol lookup error: /usr/lib/libapp.so.1: undefined symbol: run"
    period = guest.period()
    good, patch = period.good_state.before, replace(period.patches[-1], began=1, ended=2)
    logs = {1: "-- unread\n\n--\n" if is_unread else "ready\n\n--\n", 2: f"ready\n{error}\n\n--\n"}
    answers = {
        tuple(search_scope._log_query(good, APP, time).argv): QueryResult(code=0, output=log)
        for time, log in logs.items()
    }
    found = search_scope._start_error(Readings(guest.play.target, answers), good, patch, [APP])
    assert found == (None if is_unread else error)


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
    monkeypatch.setattr(tracking, "MAX_SEARCHES", 1)
    guest.run_job(works=False)
    guest.state = "failed"
    assert guest.check().unread == ["The next regression check will examine 1 further symptom."]
    assert set(guest.firm()) == {APP, JOB}


def test_a_fault_that_has_ended_does_not_grow_with_later_patches(guest: Guest) -> None:
    for works in (False, True):
        guest.run_job(works=works)
        guest.check()
    guest.after(DAY).patch(other="3", tool="3")
    guest.check()
    assert [one.ended for one in faults.of(guest.period(), guest.now())] == [guest.runs[1][0]]


@pytest.mark.parametrize(("kind", "state"), [("job", UNUSED), ("error_line", ENDED)])
def test_earlier_failures_do_not_outlast_a_downgrade_that_the_guest_misdates(
    guest: Guest, kind: str, state: str
) -> None:
    guest.edits, guest.logged = [f"installed {guest.now() - DAY} tool"], (kind, JOB, "", JOB)
    for _ in range(5):
        guest.run_job(works=False)
    assert [one.state for one in guest.check().regressions] == [FAILS]
    guest.patch("downgrade", tool="1")
    assert [one.state for one in guest.after(DAY).check().regressions] == [state]


def test_a_downgrade_clears_nothing_until_its_service_is_restarted(guest: Guest) -> None:
    guest.started, guest.logged = guest.now(), ("request", APP, "", "GET /")
    guest.runs *= 20
    for _ in range(5):
        guest.run_job(works=False)
    guest.check()
    guest.patch("downgrade", app="1")
    guest.run_job(works=False)
    assert [(one.name, one.is_cleared) for one in guest.firm()["GET /"].suspects] == [("app", False)]
    guest.started = guest.after(HOUR).now()
    assert guest.firm()["GET /"].state == UNUSED
    guest.run_job(works=False)
    found = guest.firm()["GET /"]
    assert (found.state, found.suspects[0].still_runs, found.fails_every_request) == (FAILS, False, True)


@pytest.mark.parametrize(("before_patch", "is_new"), [("listening", True), (NO_SYMBOL, False), (None, False)])
def test_an_error_at_the_start_is_new_only_if_the_earlier_journal_was_read_and_lacks_it(
    guest: Guest, tmp_path: Path, before_patch: str | None, is_new: bool
) -> None:
    def install() -> list[dict[str, str]]:
        guest.after(60).versions["app"] = "3"
        return [{"name": "app", "version": "3", "action": "upgrade"}]

    guest.run_patch(install)
    journalctl, usual, began = tmp_path / "journalctl", guest.play.target.one, guest.period().patches[-1].began
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}

    def answer(argv: Sequence[str]) -> ProcessResult:
        if "evidence" not in argv[3:4]:
            return usual(argv)
        text = before_patch if argv[-1] == str(began) else f"listening\nStopped {APP}.\n{NO_SYMBOL}"
        journalctl.write_text("#!/bin/sh\n" + ("exit 1\n" if text is None else f"echo '{text}'\n"))
        journalctl.chmod(0o755)
        query = shell.query("evidence", *argv[4:], seconds=15, max_output=1000, has_systemd=True)
        return ended(0, subprocess.check_output(query.argv, env=environment, timeout=TIME_LIMIT))

    guest.logged, guest.rows["owners"] = ("request", APP, "", "GET /"), ["named app"]
    guest.runs *= 20
    for _ in range(5):
        guest.run_job(works=False)
    guest.play.target.one = answer
    found = guest.firm()["GET /"]
    assert (found.quote == NO_SYMBOL, failure_cause.direct(found) is not None) == (is_new, is_new)
