"""Direct evidence against an update, and the everyday failures that resemble it."""

from dataclasses import replace

import pytest

from nanny_ops.diagnosis import failure_cause
from nanny_ops.protocol.regression import CRASHED, NOT_STARTED, LaterChange, Regression, SuspectedUpdate, Tally

APP = SuspectedUpdate(name="app", version="2", source="app", why="unit")
LIBRARY = SuspectedUpdate(name="libfoo1", version="3", source="foo", why="named")
SO, PY = "/usr/lib/x86_64-linux-gnu/libfoo.so.1", "/usr/lib/python3/dist-packages/foo/core.py"
SEGV = "app.service: Main process exited, code=dumped, status=11/SEGV"


def symptom(signal: str, quote: str = "", **fields: object) -> Regression:
    return replace(Regression(key="k", signal=signal, subject="app", quote=quote, suspects=[LIBRARY, APP]), **fields)


def cause(found: Regression) -> tuple[str, str] | None:
    answer = failure_cause.direct(found)
    return (answer.updates[0].name, answer.evidence) if answer else None


@pytest.mark.parametrize("signal", ["service", "job", "request", "error_line"])
@pytest.mark.parametrize(
    "quote",
    [
        f"/usr/local/bin/report: symbol lookup error: {SO}: undefined symbol: foo_open",
        f"ImportError: {SO}: undefined symbol: foo_open in /srv/app/main.py",
        f"/usr/bin/app: {SO}: version `FOO_2' not found (required by /usr/bin/app)",
        f"ModuleNotFoundError: No module named 'six' in {PY}",
        f"SyntaxError: invalid syntax in {PY}",
        '[error] 5#5: *2 FastCGI sent in stderr: "PHP message: PHP Parse error: x in /usr/share/php/a.php on line 3',
    ],
)
def test_an_updated_file_that_cannot_be_loaded_is_the_cause(signal: str, quote: str) -> None:
    assert cause(symptom(signal, quote)) == ("libfoo1", "load")


@pytest.mark.safeguard
@pytest.mark.parametrize("signal", ["service", "job", "process", "request", "error_line"])
@pytest.mark.parametrize(
    "quote",
    [
        "",
        f"psycopg2.errors.UniqueViolation: duplicate key value violates unique constraint in {PY}",
        f"TypeError: expected string or bytes-like object, got 'NoneType' in {PY}",
        f"SyntaxError: not a PNG file in {PY}",
        f"ImportError: cannot import name 'lod' from 'foo' ({PY}) in /usr/local/bin/report.py",
        f"ImportError: cannot import name 'lod' from 'foo' ({PY})",
        "ModuleNotFoundError: No module named 'foo.cor' in /opt/report/main.py",
        "ImportError: /opt/venv/lib/libfoo.so.1: undefined symbol: foo_open",
        "app: bad option at line 5 of /etc/app.conf",
        "app.service: Main process exited, code=killed, status=9/KILL",
        "app.service: Main process exited, code=killed, status=6/ABRT (watchdog)",
        "app.service: Main process exited, code=exited, status=1/FAILURE",
        "error: /usr/lib/foo/reader cannot read the orders",
    ],
)
def test_an_everyday_error_has_no_cause_although_it_names_an_update(signal: str, quote: str) -> None:
    assert cause(symptom(signal, quote)) is None


@pytest.mark.safeguard
@pytest.mark.parametrize("signal", ["process", "request", "error_line"])
@pytest.mark.parametrize("line", ['[error] 5#5: *2 open() "/srv/{}" failed', "ValueError: '{}'", "error: {}"])
@pytest.mark.parametrize("text", [f"{SO}: undefined symbol: x", f"SyntaxError: invalid syntax in {PY}", SEGV])
def test_request_text_in_a_log_line_gives_no_cause(signal: str, line: str, text: str) -> None:
    assert cause(symptom(signal, line.format(text))) is None


@pytest.mark.parametrize(
    ("found", "evidence"),
    [
        (symptom("process", SEGV), None),
        (symptom("process", SEGV, how_ended=""), None),
        (symptom("service", "assertion failed", how_ended=CRASHED), "crash"),
        (symptom("service", "PANIC: could not write: No space left on device", how_ended=CRASHED), None),
        (symptom("service", "JavaScript heap out of memory", how_ended=CRASHED), None),
        (symptom("service", "fatal: no cipher is available", how_ended=NOT_STARTED), "start"),
        (symptom("service", "fatal: no cipher is available", how_ended=""), None),
        (symptom("service", "unknown directive in /etc/app/app.conf:3", how_ended=NOT_STARTED), None),
        (symptom("service", "bind: Address already in use", how_ended=NOT_STARTED), None),
        (symptom("service", "", how_ended=NOT_STARTED), None),
        (symptom("service", "/usr/bin/app: error while loading shared libraries: libx.so.2", suspects=[APP]), "start"),
    ],
)
def test_an_updated_program_is_the_cause_if_it_crashes_or_cannot_start(found: Regression, evidence: str | None) -> None:
    assert cause(found) == (("app", evidence) if evidence else None)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    "fields",
    [
        {"later_changes": [LaterChange(kind="configuration", name="/etc/app.conf")]},
        {"is_weak": True},
        {"suspects": [replace(APP, is_cleared=True)]},
        {"suspects": [replace(APP, is_installed=False)]},
        {"suspects": [replace(APP, why="library")]},
        {"suspects": [replace(APP, name="coreutils", source="")]},
        {"suspects": [APP, replace(LIBRARY, why="unit")]},
    ],
)
def test_a_crash_has_no_cause_unless_one_unchanged_updated_program_crashed(fields: dict) -> None:
    assert cause(symptom("process", SEGV, how_ended=CRASHED, **fields)) is None


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (symptom("service"), True),
        (symptom("page", is_unsteady=True), False),
        (symptom("job"), False),
        (symptom("request", count_since=Tally(bad=5)), True),
        (symptom("request", count_since=Tally(bad=5), fails_every_request=False), False),
        (symptom("request", count_since=Tally(good=9, bad=5), fails_every_request=True), True),
    ],
)
def test_an_outage_is_a_service_that_is_down_or_fails_every_request(found: Regression, expected: bool) -> None:
    assert failure_cause.is_outage(found) is expected


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("quote", "fields", "evidence"),
    [
        ("fatal: /usr/bin/app has no cipher", {}, "start"),
        ("fatal: /usr/bin/app has no cipher for /srv/app/key", {}, None),
        ("fatal: no cipher", {"signal": "job"}, None),
        ("fatal: no cipher", {"is_unsteady": True}, None),
        ("fatal: no cipher", {"suspects": []}, None),
        ("fatal: no cipher", {"suspects": [APP, replace(APP, name="app-data", is_cleared=True)]}, None),
        ("fatal: no cipher", {"suspects": [APP, replace(APP, name="app-data", is_installed=False)]}, "start"),
        ("fatal: no cipher", {"suspects": [replace(APP, is_installed=False, still_runs=True)]}, "start"),
        ("fatal: no cipher", {"suspects": [replace(APP, name="libsystemd0", source="systemd")]}, None),
    ],
)
def test_a_failed_start_is_judged_by_every_path_in_its_error_and_every_package_of_the_update(
    quote: str, fields: dict, evidence: str | None
) -> None:
    found = replace(symptom("service", quote, how_ended=NOT_STARTED), **fields)
    assert cause(found) == (evidence and ("app", evidence))
