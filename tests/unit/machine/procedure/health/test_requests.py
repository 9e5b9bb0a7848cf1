"""Logs go through the real ``repeats.sh``, and its rows through a watch in virtual time."""

import subprocess
from collections.abc import Sequence
from datetime import UTC, datetime
from os import utime
from pathlib import Path

import pytest

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.activity import intake, requests
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.patch_scripts.assembled import compact
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for
from tests.unit.machine.procedure.health import test_containers as containers
from tests.unit.machine.procedure.health.test_judgement import PATCH, look
from tests.unit.machine.procedure.health.test_lost_function import watch
from tests.unit.machine.procedure.health.test_serving import OLD

pytestmark = pytest.mark.process
READER = compact(shell._part("logs/vocabulary.awk") + shell._part("logs/repeats"))
STORED, REJECTED = "[INFO] reading 17 stored", "[WARNING] request rejected"


def request(words: str, status: int, agent: str = "meter", address: str = "192.0.2.7") -> str:
    return f'{address} - - [TIME +0900] "{words} HTTP/1.1" {status} 12 "-" "{agent}"'


class Log:
    """The log of app.service, with some lines every ten seconds; requests go to a file in another time zone."""

    def __init__(self, folder: Path, old: str, new: str, its_shell: Sequence[str] = SHELLS[0], until: int = 9000):
        self.file, self.old, self.new, self.shell, self.until = folder / "app.log", old, new, list(its_shell), until
        self.before = look(rows=self._rows(0, []), **OLD)

    def at(self, at: float) -> Sample:
        return look(at, rows=self._rows(int(at), [str(habit.checksum) for habit in self.before.habits]))

    def _rows(self, at: int, habits: list[str]) -> list[str]:
        is_file, lines, seconds = "TIME" in self.old, [], range(-95, at + 1, 10)
        for second in seconds:
            time = datetime.fromtimestamp(PATCH + second + 9 * 3600 * is_file, UTC)
            head = "" if is_file else f"{time:%a %F %T} UTC app.service[7]: "
            text = (self.new if 0 < second < self.until else self.old).replace("TIME", f"{time:%d/%b/%Y:%T}")
            lines += [f"{head}{line}\n" for line in text.splitlines()]
        self.file.write_text("".join(lines))
        utime(self.file, (0, PATCH + seconds[-1]))
        journal, files = (":", 'echo "$0"') if is_file else ('cat "$0"', ":")
        script = READER
        script += f"\nrecent_journal() {{ {journal}; }}; recent_files() {{ {files}; }}; date() {{ echo {PATCH + at}; }}"
        script += "; recent_containers() { :; }"
        argv = [*self.shell, "-c", f'{script}; repeats "$@"', str(self.file), *habits]
        done = subprocess.run(
            argv, env={"PATH": path_for(self.shell)}, capture_output=True, timeout=TIME_LIMIT, check=True
        )
        return done.stdout.decode().splitlines()


@pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])
@pytest.mark.parametrize("lines", [(STORED, REJECTED), (request("POST /v/1", 204), request("POST /v/2", 401))])
def test_refusals_in_place_of_successes_are_a_lost_function(tmp_path: Path, its_shell: list[str], lines: tuple) -> None:
    log = Log(tmp_path, *lines, its_shell)
    assert watch(log.at, log.before).result == "broken"


@pytest.mark.parametrize(
    ("old", "new", "result"),
    [
        ("Messwert 17 abgelegt", "[WARN] Anfrage abgelehnt", "broken"),
        (STORED, "", "degraded"),
        (STORED, "[INFO] dropping it", "degraded"),
        (STORED, f"{STORED}\n{REJECTED}", "healthy"),
        (STORED, "[WARNING] old format\nsaved one value", "healthy"),
        (STORED, "sync done, 0 failed, errors=0", "healthy"),
        (f"polling\n{REJECTED}", REJECTED, "healthy"),
        (request("GET /feed", 200), request("GET /wp-login.php", 404), "healthy"),
        (request("GET /sync", 200, "Mozilla/5.0"), request("GET /sync", 403, "Mozilla/5.0"), "healthy"),
        (request("GET /", 200), request("GET /", 401), "healthy"),
        (request("GET /home", 200, "nanny-ops-health-check"), request("GET /home", 404), "healthy"),
    ],
)
def test_a_log_that_changes_is_judged_by_both_its_old_and_new_lines(
    tmp_path: Path, old: str, new: str, result: str
) -> None:
    log = Log(tmp_path, old, new)
    assert watch(log.at, log.before).result == result


def radicale(*statuses: str) -> str:
    """Return the lines of Radicale 3.1 for one visit of a client."""
    head = "[1587/Thread-9 (process_request_thread)] [INFO] PROPFIND"
    asked = f"{head} request for '/anna/' with depth '0' received from 192.0.2.7 using 'curl/7.88.1'"
    answered = f"{head} response status for '/anna/' with depth '0' in 0.001 seconds:"
    return "\n".join(f"{asked}\n{answered} {status}" for status in statuses)


@pytest.mark.parametrize("challenge", [(), ("401 Unauthorized",)], ids=["password at once", "password when asked"])
@pytest.mark.parametrize(("status", "result"), [("401 Unauthorized", "broken"), ("207 Multi-Status", "healthy")])
def test_a_status_in_the_own_words_of_an_application_counts(
    tmp_path: Path, challenge: tuple[str, ...], status: str, result: str
) -> None:
    log = Log(tmp_path, radicale(*challenge, "207 Multi-Status"), radicale(*challenge, status))
    assert watch(log.at, log.before).result == result


def test_refusals_that_end_are_no_loss(tmp_path: Path) -> None:
    log = Log(tmp_path, STORED, REJECTED, until=80)
    assert watch(log.at, log.before).result == "healthy"


@pytest.mark.parametrize(
    ("line", "kinds"),
    [
        (request("PUT /photo", 201), ["web"]),
        (request("PUT /photo", 403), []),
        (request("GET /photo", 200), []),
        (request("POST /cron", 200, address="127.0.0.1"), []),
        ("4F2A81C0: client=mx.example.test[192.0.2.7]", ["mail"]),
        ("4F2A81C0: client=localhost[127.0.0.1]", []),
    ],
)
def test_only_data_that_was_accepted_from_outside_is_intake(tmp_path: Path, line: str, kinds: list[str]) -> None:
    assert [one.kind for one in intake.of(Log(tmp_path, line, line).before)] == kinds


@pytest.mark.parametrize(
    ("period", "works_on", "result"), [(40, True, "healthy"), (10, True, "broken"), (40, False, "broken")]
)
def test_in_a_busy_log_only_a_refusal_with_the_same_rhythm_counts(period: int, works_on: bool, result: str) -> None:
    def kind(tone: str, checksum: int, every: int, at: float) -> str:
        return f"repeats\tapp.service\tline\t{tone}\t{checksum}\t5\t{PATCH - 99}\t{PATCH + int(at)}\t{every}\t"

    def guest(at: float) -> Sample:
        return look(at, rows=[kind("plain", 2, 5, at if works_on else 0), kind("bad", 3, period, at)])

    assert watch(guest, look(rows=[kind("plain", 1, 10, 0), kind("plain", 2, 5, 0)], **OLD)).result == result


@pytest.mark.parametrize(
    ("work_began", "last_warning", "is_lost"),
    [(-60, 75, True), (-7, 75, False), (-60, 1, False)],
    ids=["regular", "a burst of work", "a warning at each start"],
)
def test_both_the_work_and_its_refusal_must_be_regular(work_began: int, last_warning: int, is_lost: bool) -> None:
    work = f"repeats\tapp.service\tline\tgood\t1\t3\t{PATCH + work_began}\t{PATCH}\t2\t"
    warning = f"repeats\tapp.service\tline\tbad\t2\t2\t{PATCH - 70}\t{PATCH + last_warning}\t70\t"
    assert any(requests.find(look(rows=[work], **OLD), look(80, rows=[work, warning]), [])) == is_lost


def container_rows(its_shell: list[str], line: str, at: int) -> list[str]:
    """Return the rows for the container db, which has logged a line every ten seconds, as ``docker logs -t`` has it."""
    times = (datetime.fromtimestamp(PATCH + second, UTC) for second in range(at - 30, at + 1, 10))
    log = "\n".join(f"{time:%FT%T}.123456789Z {line}" for time in times)
    script = READER
    script += f"""
        recent_journal() {{ :; }}; recent_files() {{ :; }}; date() {{ echo {PATCH + at}; }}
        docker_runs() {{ :; }}
        timeout() {{ if [ "$3" = ps ]; then echo db; else echo "$0" >&2; fi; }}
        repeats"""
    argv, environ = [*its_shell, "-c", script, log], {"PATH": path_for(its_shell)}
    done = subprocess.run(argv, env=environ, capture_output=True, timeout=TIME_LIMIT, check=True)
    return done.stdout.decode().splitlines()


@pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])
@pytest.mark.parametrize(
    ("old", "new", "lost", "kinds"),
    [
        (request("POST /v", 204), request("POST /v", 400), ["container:db"], ["web"]),
        (request("POST /v", 204, address="172.18.0.3"), request("POST /v", 200), [], []),
        (STORED, REJECTED, [], []),
    ],
)
def test_of_a_container_only_requests_count(its_shell: list[str], old: str, new: str, lost: list, kinds: list) -> None:
    before = containers.look(rows=container_rows(its_shell, old, 0), **containers.OLD)
    now = containers.look(60, rows=container_rows(its_shell, new, 60))
    assert [one.unit for one in requests.find(before, now, ["container:db"])] == lost
    assert [one.kind for one in intake.of(before)] == kinds
