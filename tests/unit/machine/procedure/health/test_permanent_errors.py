"""Errors of which one line is enough, and errors that come slowly."""

import gzip
import lzma
import os
import subprocess
import time
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health import difference
from nanny_ops.machine.procedure.health.permanent_errors import in_files
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.patch_scripts.assembled import compact
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for
from tests.support.tree import ROOT
from tests.unit.machine.procedure.health.test_judgement import PATCH
from tests.unit.machine.procedure.health.test_serving import OLD, server, watch

each_shell = pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])
PARTS = ("logs/vocabulary.awk", "logs/stamps.awk", "logs/permanent_errors")
WHOLE = f"journal_begins\tapp.service\t{PATCH - 90_000}"
LOG = "/var/log/app/app.log"
GROWN = f"log\t{LOG}\t900"
SHORT_FILE = f"file_begins\t{LOG}\t{PATCH - 3600}"
LONG_FILE = f"file_begins\t{LOG}\t{PATCH - 90_000}"
KINDS = {
    "NODE_MODULE_VERSION 108. This version of Node.js requires": "abi",
    "java.lang.UnsupportedClassVersionError: Main has been compiled by a more recent version": "abi",
    "ImportError: libssl.so.1.1: cannot open shared object file: No such file or directory": "library",
    "app: /lib/libc.so.6: version `GLIBC_2.38' not found (required by app)": "library",
    "PHP Warning:  PHP Startup: Unable to load dynamic library 'redis.so'": "library",
    "ModuleNotFoundError: No module named 'cgi'": "module",
    "Error: Cannot find module 'express'": "module",
    "app.rb:1:in `require': cannot load such file -- pg (LoadError)": "module",
    'PHP Fatal error:  Uncaught Error: Class "Redis" not found in /opt/app/index.php:3': "module",
    "[E] Migration failed: duplicate key": "migration",
    "sqlite3.OperationalError: no such column: users.locale": "schema",
    'error: column "locale" of relation "users" does not exist': "schema",
    "OperationalError: connection to server failed: Connection refused": "",
    "FATAL: terminating connection due to administrator command": "",
    "Failed to run migrations: dial tcp 127.0.0.1:5432: connection refused": "",
    "WARNING: No module named 'uvloop'": "",
    "No module named 'ujson', falling back to json": "",
    "PAM unable to dlopen(pam_lastlog.so): /usr/lib/security/pam_lastlog.so: cannot open shared object file": "",
    "PHP Fatal error:  Uncaught Error: Call to undefined function add_action() in /var/www/wp-includes/a.php:9": "",
}


def run(its_shell: list[str], command: str, *arguments: object) -> list[str]:
    script = compact("".join(map(shell._part, PARTS)) + command)
    argv = [*its_shell, "-c", script, "test", *map(str, arguments)]
    done = subprocess.run(argv, env={"PATH": path_for(its_shell)}, capture_output=True, timeout=TIME_LIMIT, check=False)
    return done.stdout.decode().splitlines()


@pytest.mark.process
@each_shell
def test_lines_of_each_runtime_are_permanent_and_noise_is_not(its_shell: list[str]) -> None:
    command = """printf '%s\\n' "$@" | awk "$matcher"'{ print (is_permanent($0) ? kind : "") }'"""
    assert dict(zip(KINDS, run(its_shell, command, *KINDS), strict=True)) == KINDS


@pytest.mark.process
@each_shell
def test_error_in_a_file_is_left_out_if_a_rotated_copy_has_it(tmp_path: Path, its_shell: list[str]) -> None:
    rotated = tmp_path / "app.log.2.gz"
    rotated.write_bytes(gzip.compress(b"[pid 7] No module named 'old' in request 12\n"))
    os.utime(rotated, (1, 1))
    (tmp_path / "app.log").write_text("up\nNo module named 'new'\n[pid 8] No module named 'old' in request ab\n")
    command = 'folder=$1; log_files() { echo "$folder/app.log"; }; permanent_in_files "$2"'
    seen = Sample(profile_rows=[], rows=run(its_shell, command, tmp_path, int(time.time())))
    assert seen.fields("file_begins", 2) == [[f"{tmp_path}/app.log", "1"]]
    (error,) = in_files(seen)
    assert error.line == "No module named 'new'"
    assert error.first == len("up\n")


def logged(first: int, last: int) -> str:
    times = [datetime.fromtimestamp(PATCH + at, UTC).strftime("%Y-%m-%d %H:%M:%S") for at in (first, last)]
    return "\t".join(["telling_journal", "app.service", "module", *times, "No module named 'cgi'"])


def in_file(place: int) -> str:
    return f"telling_file\t{LOG}\tmodule\t{place}\t{place}\tNo module named 'cgi'"


def dated(at: int) -> str:
    return f"telling_file\t{LOG}\tmodule\t500\t500\t{PATCH + at}\tNo module named 'cgi'"


def began(at: int) -> str:
    return f"start_began\tapp.service\t{datetime.fromtimestamp(PATCH + at, UTC):%a %Y-%m-%d %H:%M:%S UTC}"


def slow(at: float, until: float = 900) -> str:
    """Return the row of a service that logs an error every 15 seconds."""
    last = int(min(at, until)) // 15 * 15
    return f"error_times\tapp.service\t{PATCH + last - 30 if last > 30 else ''}\t{PATCH + last}"


CASES = {
    "one line after the restart": (lambda at: [logged(1, 1), WHOLE] if at else [], "degraded"),
    "a line of the replaced process": (lambda at: [logged(-5, -5), WHOLE], "healthy"),
    "a line that a lost start may have had": (lambda at: [logged(1, 1)], "healthy"),
    "a repeated line in a short journal": (lambda at: [logged(1, 16)], "degraded"),
    "a new line in its file": (lambda at: [f"log\t{LOG}\t900", in_file(500)], "degraded"),
    "a line at each of two starts in a short journal": (lambda at: [logged(-200, 15)], "healthy"),
    "lines that go on after two starts": (lambda at: [logged(-200, int(at))], "degraded"),
    "a line in a file whose copies have the last start": (lambda at: [GROWN, LONG_FILE, in_file(500)], "degraded"),
    "a line in a file whose copies have lost it": (lambda at: [GROWN, SHORT_FILE, in_file(500)], "healthy"),
    "lines that go on in such a file": (lambda at: [GROWN, SHORT_FILE, in_file(500 + int(at))], "degraded"),
    "a line in a file that each start empties": (lambda at: [f"log\t{LOG}\t90", in_file(10)], "healthy"),
    "a line of the replaced process in its file": (lambda at: [GROWN, dated(-1)], "healthy"),
    "a line of the last start in its file": (lambda at: [GROWN, dated(0)], "degraded"),
    "a line in its file before the daemon has forked": (lambda at: [GROWN, dated(-3), began(-3)], "degraded"),
    "a line in its file before a slow start": (lambda at: [GROWN, dated(-4), began(-3)], "healthy"),
    "a line before the daemon has forked": (lambda at: [logged(-3, -3), WHOLE, began(-3)], "degraded"),
    "a new line with a stamp from before the patch": (lambda at: [GROWN, dated(-3600)], "degraded"),
    "an old line in its file": (lambda at: [f"log\t{LOG}\t900", in_file(499)], "healthy"),
    "other errors every 15 s": (lambda at: [slow(at)], "degraded"),
    "other errors for 90 s": (lambda at: [slow(at, until=90)], "healthy"),
}


@pytest.mark.parametrize("case", CASES)
def test_watch_counts_new_permanent_errors_and_lasting_slow_ones(case: str) -> None:
    rows, result = CASES[case]
    before = server(-20, rows=[f"log\t{LOG}\t500"], **OLD)
    assert watch(before, lambda at: server(at, rows=rows(at)))[0] == result


def test_slow_errors_that_only_the_looks_cause_do_not_count() -> None:
    looks = [0.0, 0.0, 0.0]

    def guest(at: float) -> Sample:
        row = f"error_times\tapp.service\t{PATCH + int(looks[-3])}\t{PATCH + int(looks[-1])}"
        looks.append(at)
        return server(at, rows=[row])

    assert watch(server(-20, **OLD), guest)[0] == "healthy"


@pytest.mark.parametrize("case", ["one line after the restart", "a new line in its file", "other errors every 15 s"])
def test_the_logs_of_a_node_do_not_count_and_its_states_do(case: str) -> None:
    cluster = server(**OLD).rows[1].replace("app.service", "pve-cluster.service")
    before = server(-20, rows=[cluster, f"log\t{LOG}\t500"], **OLD)
    assert watch(before, lambda at: server(at, rows=[cluster, *CASES[case][0](at)]))[0] == "healthy"
    assert watch(before, lambda at: server(at, rows=[cluster], state="failed failed"))[0] == "broken"


@pytest.mark.process
@each_shell
@pytest.mark.parametrize("hours", [0, -8, 5.75])
def test_the_latest_errors_of_a_file_are_dated_in_any_zone(tmp_path: Path, its_shell: list[str], hours: float) -> None:
    def stamped(at: int) -> str:
        return f"[{datetime.fromtimestamp(PATCH + at + hours * 3600, UTC):%a %b %d %H:%M:%S.%f %Y}] resuming"

    errors = [f"No module named '{name}'" for name in "abc"]
    file = tmp_path / "app.log"
    file.write_text("\n".join([*errors, stamped(5), stamped(200_000), errors[0], ""]))
    os.utime(file, (PATCH + 200_100, PATCH + 200_100))
    command = 'log=$1; log_files() { echo "$log"; }; older_copies() { :; }; permanent_in_files 1'
    found = in_files(Sample(profile_rows=[], rows=run(its_shell, command, file)))
    assert [(one.line, one.written_by - PATCH) for one in found] == [(errors[0], 200_100), (errors[2], 5)]


@pytest.mark.process
@each_shell
def test_earlier_errors_in_the_journal_do_not_hide_that_of_the_last_start(its_shell: list[str]) -> None:
    lines = [f"Sat 2027-01-02 03:00:0{at} UTC app.service[1]: No module named {name}" for at, name in enumerate("abc")]
    command = 'all=$1; log_of_all() { echo "$all"; }; export SERVICE_NAME=.; permanent_in_journal 1'
    assert run(its_shell, command, "\n".join(lines))[0].endswith("No module named c")


def check_php_update(before: Sample, healthy: Sample, without_module: Sample) -> None:
    def lines(now: Sample) -> list[str]:
        course = Course(before)
        course.add(now, 0)
        return [one.line for one in difference.find(course, now, ()) if one.change.lost]

    assert "Unable to load dynamic library" in in_files(healthy)[0].line
    assert lines(healthy) == []
    assert any("Unable to load dynamic library 'ftp.so'" in line for line in lines(without_module))


@pytest.mark.safeguard
def test_a_recorded_update_of_php_is_healthy_until_the_last_start_lacks_a_module() -> None:
    recorded = lzma.decompress((ROOT / "tests/recorded/php-update-looks.json.xz").read_bytes())
    check_php_update(*msgspec.json.decode(recorded, type=list[Sample]))


@pytest.mark.parametrize(("created", "result"), [(-86_400, "healthy"), (0, "degraded")])
def test_a_file_that_the_first_look_has_not_listed_counts_only_if_it_is_new(created: int, result: str) -> None:
    rows = [GROWN, dated(0), f"file_created\t{LOG}\t{PATCH + created}"]
    assert watch(server(-20, rows=["telling"], **OLD), lambda at: server(at, rows=rows))[0] == result


def test_a_log_in_a_volume_belongs_to_its_container_and_not_to_the_engine() -> None:
    path = "/var/lib/docker/volumes/data/_data/error.log"
    seen = server(rows=[f"container_log\tcontainer:shop\t{path}"])
    assert seen.is_log_of("container:shop", path)
    assert not seen.is_log_of("docker.service", path)


@pytest.mark.process
@each_shell
def test_the_watch_reads_the_shared_places_but_no_data_of_a_database(tmp_path: Path, its_shell: list[str]) -> None:
    logs = ["held/app.log", "srv/shop/logs/error.log", "var/log/apache2/error.log"]
    for name in [*logs, "var/lib/store/000003.log", "var/log/apache2/access.log", "var/log/apache2/error.log.1"]:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    command = shell._part("logs/places") + shell._part("logs/log_files")
    command += 'NANNY_ROOT=$1 held_logs="app $1/held/app.log"; output_files() { :; }; log_files'
    assert sorted(run(its_shell, command, tmp_path)) == [f"{tmp_path}/{name}" for name in logs]
