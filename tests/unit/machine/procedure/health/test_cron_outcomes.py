"""The real reader judges the recorded runs of Debian's cron, with Postfix and without."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.health.logs import reading, symptoms
from tests.support.processes import TIME_LIMIT
from tests.support.recorded_logs import RECORDING, answer, lines, look, write
from tests.support.shells import SHELLS

pytestmark = pytest.mark.process
BROKEN = {"export", "report", "half", "fault"}


def unpacked(folder: Path, setup: str) -> Path:
    argv = ["tar", "--no-same-owner", "-xf", str(RECORDING.with_name("cron.tar.xz")), f"./{setup}"]
    subprocess.run(argv, cwd=folder, check=True, timeout=TIME_LIMIT)
    return folder / setup


def read(root: Path, until: str = "mended", shell: list[str] = SHELLS[1]) -> reading.Reading:
    at = json.loads((root / "phases.json").read_text())
    result = answer(root, at["broken"], at["broken"], at[until], shell)
    assert not [word for word in ("hunter2", "anna", "Report") if word in result.output]
    logs = reading.read(result)
    assert not logs.unread
    return logs


def jobs(logs: reading.Reading, state: str) -> dict[str, symptoms.LogSymptom]:
    found = symptoms.symptoms(logs)
    return {Path(one.subject).name: one for one in found if one.ability == "job" and one.state == state}


@pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
def test_local_mail_shows_the_outcome_and_the_error(tmp_path: Path, shell: list[str]) -> None:
    logs = read(unpacked(tmp_path, "mailbox"), shell=shell)
    assert set(jobs(logs, "fails")) == BROKEN
    assert set(jobs(logs, "works")) == {"chatty", "quiet"}
    report = jobs(logs, "fails")["report"]
    assert report.errors == ("sort: unrecognized option '--by-name'",)
    (sentence,) = logs.unwatched
    assert ": /bin/true, /usr/local/bin/hidden. " in sentence
    assert "-L 5" in sentence


def test_good_runs_end_the_symptom_also_without_a_journal(tmp_path: Path) -> None:
    root = unpacked(tmp_path, "mailbox")
    shutil.rmtree(root / "var/log/journal")
    assert {name for name, one in jobs(read(root, "end"), "works").items() if one.counts_since.bad} == BROKEN


def test_the_exit_status_shows_each_job(tmp_path: Path) -> None:
    logs = read(unpacked(tmp_path, "exit_status"))
    assert set(jobs(logs, "fails")) == {*BROKEN, "hidden"}
    assert not logs.unwatched


def test_runs_before_the_exit_status_was_logged_are_no_successes(tmp_path: Path) -> None:
    root = unpacked(tmp_path, "exit_status")
    write(root / "etc/default/cron", "", json.loads((root / "phases.json").read_text())["broken"])
    assert not jobs(read(root), "fails")


@pytest.mark.parametrize("setup", ["forwarded", "no_mta"], ids=["forwarded", "discarded, of jobs that begin together"])
def test_a_start_is_no_success(tmp_path: Path, setup: str) -> None:
    logs = read(unpacked(tmp_path, setup))
    assert not [one for one in logs.before + logs.since if one.subject.startswith("cron:")]
    assert "/usr/local/bin/export" in logs.unwatched[0]


def test_new_discarded_output_of_a_single_job_is_a_failure(tmp_path: Path) -> None:
    start = "%FT%TZ guest CRON[1%M01]: (root) CMD (/opt/export)"
    discarded = "%FT%TZ guest CRON[1%M00]: (CRON) info (No MTA installed, discarding output)"
    write(tmp_path / "var/log/syslog", lines(start, f"{start}\n{discarded}"))
    assert set(jobs(reading.read(look(tmp_path)), "fails")) == {"export"}


def test_usual_output_is_not_new_after_the_mailbox_was_emptied(tmp_path: Path) -> None:
    mailbox = (root := unpacked(tmp_path, "mailbox")) / "var/mail/root"
    mails = mailbox.read_text().split("\nFrom ")
    mailbox.write_text("From " + "\nFrom ".join(mails[7:]))
    assert not jobs(read(root), "fails")


def test_a_mail_from_the_network_is_not_crons(tmp_path: Path) -> None:
    mailbox = (root := unpacked(tmp_path, "mailbox")) / "var/mail/root"
    mailbox.write_text(mailbox.read_text().replace("Received: by", "Received: from far.test\nReceived: by"))
    assert not jobs(read(root), "fails")


@pytest.mark.parametrize(("file", "head"), [("app.log", "%FT%TZ"), ("syslog", "%FT%TZ guest app[1]:")])
def test_only_cron_tells_of_its_jobs(tmp_path: Path, file: str, head: str) -> None:
    write(tmp_path / "var/log" / file, lines(f"{head} (root) CMD (/opt/export)"))
    logs = reading.read(look(tmp_path))
    assert logs.time
    assert not logs.before


def test_aliases_with_crlf_are_followed(tmp_path: Path) -> None:
    root = unpacked(tmp_path, "mailbox")
    (root / "etc/aliases").write_bytes(b"root: admin\r\nadmin: ops@elsewhere.test\r\n")
    assert "quiet" not in jobs(read(root), "works")
