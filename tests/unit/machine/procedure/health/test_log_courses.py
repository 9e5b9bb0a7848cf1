"""What the real reader adds to a symptom: its status, its errors, its onset, and whether it repeats."""

from pathlib import Path

import msgspec
import pytest

from nanny_ops.machine.procedure.health.logs import reading, symptoms
from nanny_ops.machine.procedure.health.logs.counts import Events
from tests.support.recorded_logs import PATCH, answer, lines, look, unpack, write
from tests.support.shells import SHELLS

pytestmark = pytest.mark.process
BEFORE, SINCE = range(-300, 0, 60), range(60, 301, 60)
NGINX = '%Y/%m/%d %T [error] 7#7: *1 {}, client: 192.0.2.7, server: , request: "GET {} HTTP/1.1"'


def at(seconds: range | list[int], text: str) -> str:
    return "".join(lines(text, seconds=range(second, second + 1)) for second in seconds)


def request(path: str, status: int, client: str = "192.0.2.7") -> str:
    return f'{client} - - [%d/%b/%Y:%T +0000] "GET {path} HTTP/1.1" {status} 5 "-" "curl/8"'


def missing(path: str) -> str:
    asked = path.replace("\n", "%%0A").replace(" ", "%%20").replace('"', "%%22")
    return NGINX.format(f'open() "/srv/www{path}" failed (2: No such file or directory)', asked)


def failing(root: Path, ability: str = "", shell: list[str] = SHELLS[1]) -> list[symptoms.LogSymptom]:
    logs = reading.read(look(root, shell))
    assert logs.time
    return [one for one in symptoms.symptoms(logs) if one.state == "fails" and ability in ("", one.ability)]


def test_each_route_has_its_prevailing_status_and_its_own_error(tmp_path: Path) -> None:
    access = at(BEFORE, f"{request('/app', 200)}\n{request('/page', 200)}")
    access += at(SINCE, f"{request('/app', 502)}\n{request('/page', 404)}") + at([310], request("/app", 403))
    refused = NGINX.format("connect() failed (111: Connection refused)", "/app")
    refused += ', upstream: "http://127.0.0.1:8000/app?key=1"'
    errors = at([-9], refused) + at(SINCE, "\n".join([refused, missing("/page"), missing("/x /usr/sbin/doord")]))
    write(tmp_path / "var/log/nginx/access.log", access)
    write(tmp_path / "var/log/nginx/error.log", errors)
    app, page = failing(tmp_path)
    assert (app.status, len(app.errors)) == (502, 1)
    assert app.quote.endswith('(111: Connection refused), client: *, server: , upstream: "http://127.0.0.1:8000/"')
    assert (page.status, len(page.errors)) == (404, 1)
    assert '"/srv/www/page"' in page.quote


def test_a_childs_line_explains_the_next_request_and_a_constant_error_does_not(tmp_path: Path) -> None:
    error = "sort: unrecognized option '--by-name'"
    write(tmp_path / "var/log/app/out.log", lines(request("/export", 200), f"{error}\n{request('/export', 500)}"))
    write(tmp_path / "var/log/app/sensor.log", at(range(-300, 301, 4), "%F %T ERROR sensor not found"))
    assert [one.errors for one in failing(tmp_path, "request")] == [(error,)]


def test_a_new_status_prevails_over_a_more_frequent_old_status(tmp_path: Path) -> None:
    since = at(range(1, 40), request("/a", 403)) + at(range(50, 53), request("/a", 500))
    write(tmp_path / "var/log/app.log", at(BEFORE, request("/a", 200)) + since)
    assert [one.status for one in failing(tmp_path)] == [500]


def test_the_source_code_in_a_traceback_is_no_error_line(tmp_path: Path) -> None:
    frame = '  File "/srv/app.py", line 8, in run\n    rv = self.handle_user_exception(e)'
    write(tmp_path / "var/log/app.log", at(SINCE, f"%F %T Traceback:\n{frame}\nValueError: bad value"))
    assert [one.quote for one in failing(tmp_path)] == ["ValueError: bad value in /srv/app.py"]


APP, INIT = "%FT%TZ guest app[9]: ", "%FT%TZ guest systemd[1]: "
TRACEBACK = f"{APP}Traceback (most recent call last):\n{APP}ValueError: bad value"
BURSTS = {
    "one moment": at([9] * 20 + [10] * 20, f"{APP}ERROR bad item"),
    "one chain of exceptions": at([9], f"\n{APP}During handling of the above exception\n".join([TRACEBACK] * 4)),
    "one request": at([9] * 5, f"{APP}[client 192.0.2.7:4000] ERROR bad item") + at([9], APP + "GET /a 200"),
    "its start": at([9], f"{APP}Listening on :80") + at(range(9, 14), f"{APP}ERROR no cache"),
    "a server's restart": at([9], f"{INIT}Stopping db.service...") + at(range(9, 18), f"{APP}ERROR server is gone"),
    "retries": at(range(9, 99, 5), f"{APP}ERROR connection refused"),
    "scanners": at(SINCE, f"{APP}error: kex_exchange_identification: Connection closed by remote host"),
}
REPETITIONS = {
    "seconds apart": at(range(9, 14), f"{APP}ERROR bad item"),
    "tracebacks": at([9] * 5, TRACEBACK),
    "requests": at([9] * 5, f"{APP}ERROR connection failed: unsupported protocol\n{APP}GET /a 200"),
    "connections": at([9] * 5, f"{APP}connect from 192.0.2.7\n{APP}change_dir failed: Invalid cross-device link"),
}


@pytest.mark.parametrize("case", [*BURSTS, *REPETITIONS])
def test_a_burst_is_no_repetition_and_quick_visits_are(tmp_path: Path, case: str) -> None:
    write(tmp_path / "var/log/syslog", (BURSTS | REPETITIONS)[case])
    assert bool(failing(tmp_path)) == (case in REPETITIONS)


def test_recorded_restarts_and_strangers_give_no_new_error(tmp_path: Path) -> None:
    phase = unpack(tmp_path)
    logs = reading.read(answer(tmp_path, phase["good_patch"], phase["good_patch"], phase["bad_patch"]))
    assert {one.state for one in symptoms.symptoms(logs)} == {"works", "unused"}


@pytest.mark.parametrize(
    ("signal", "result", "told"),
    [("9/KILL", "oom-kill", "oom-kill"), ("15/TERM", "timeout", "timeout"), ("9/KILL", "signal", "signal KILL")],
)
def test_a_quote_keeps_the_result_of_systemd(tmp_path: Path, signal: str, result: str, told: str) -> None:
    end = f"{INIT}Started app.service.\n{INIT}app.service: Main process exited, code=killed, status={signal}\n"
    write(tmp_path / "var/log/syslog", at(SINCE, f"{end}{INIT}app.service: Failed with result '{result}'."))
    assert failing(tmp_path)[0].quote.endswith(f"({told})")


@pytest.mark.parametrize("start", ["/x", '/x" failed (2: No), client: 192.0.2.7'])
def test_a_visitors_line_breaks_forge_nothing(tmp_path: Path, start: str) -> None:
    forged = at(BEFORE, "%FT%TZ GET /a 200") + at(SINCE, "%FT%TZ GET /a 500") + "Segmentation fault"
    entries = at([200], missing(f"{start}\n{forged}\nx")) + at([300], "%F %T worker 8 exited on signal 11")
    write(tmp_path / "var/log/nginx/error.log", entries)
    assert [(one.ability, one.counts_since.bad) for one in failing(tmp_path)] == [("process", 1)]


@pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
def test_masking_keeps_reasons_paths_and_loopback(tmp_path: Path, shell: list[str]) -> None:
    kept = [
        'cannot load certificate key "/etc/ssl/shop.key": ee key too small',
        "ERROR /etc/shop.key: Read-only file system",
        "KeyError: 'total'",
        "cannot find '/usr/lib/node_modules/@shop/cart/index.js'",
        "ERROR no answer from 127.0.0.1:5432, [::1]:5432 or http://localhost:81/",
    ]
    for number, line in enumerate([*kept, "ERROR with password=hunter2: Permission denied"]):
        write(tmp_path / f"var/log/app{number}.log", at(SINCE, f"%F %T {line}"))
    assert {one.quote for one in failing(tmp_path, shell=shell)} == {*kept, "ERROR with password=* Permission denied"}


def test_a_node_has_only_jobs_and_crashes(tmp_path: Path) -> None:
    phase = unpack(tmp_path)
    (tmp_path / "etc/pve").mkdir(parents=True)
    logs = reading.read(answer(tmp_path, phase["bad_patch"], phase["broken"], phase["downgrade"]))
    assert {one.signal for one in logs.before + logs.since} == {"job", "process"}


def container(root: Path, pid: int, place: str, log: str) -> None:
    """Let a container write a log: to its output, to a volume, or to its own file system."""
    name = str(pid) * 64
    output = root / f"{name}-json.log"
    files = {
        "var/run/docker.sock": "",
        "proc/2/comm": "dockerd",
        f"proc/{pid}/cgroup": f"0::/system.slice/docker-{name}.scope",
        "docker-ps": name,
        "docker-container": f"container:shop {output}\n",
        "docker-mounts": f"id {name} container:shop\nmount\tcontainer:shop\t/data\t{root}/home/my shop\n",
    }
    for file, text in files.items():
        write(root / file, text)
    (root / f"proc/{pid}/fd").mkdir()
    (root / f"proc/{pid}/fd/5").symlink_to("/data/logs/web.log")
    (root / f"proc/{pid}/fd/6").symlink_to("/app/web.log")
    places = {"output": output, "volume": "home/my shop/logs/web.log", "inside": f"proc/{pid}/root/app/web.log"}
    write(root / str(places[place]), log)


@pytest.mark.parametrize("place", ["output", "volume", "inside"])
def test_a_recreated_container_is_judged_by_the_stored_counts(tmp_path: Path, place: str) -> None:
    container(tmp_path, 7, place, "".join(at(BEFORE, request(path, 200)) for path in ("/cart", "/sync", "/login", "/")))
    stored = reading.read(answer(tmp_path, PATCH, PATCH, PATCH)).before
    scanner = [request(path, 400 if path == "/" else 404, "203.0.113.9") for path in ("/a", "/b", "/c", "/")]
    since = [request("/cart", 500), request("/sync", 400), request("/login", 401, "203.0.113.8"), *scanner]
    container(tmp_path, 8, place, at(SINCE, "\n".join(since)))
    found = symptoms.symptoms(reading.read(look(tmp_path)), stored)
    assert {(one.owner, one.subject, one.status) for one in found if one.state == "fails"} == {
        ("container:shop", "GET /cart", 500),
        ("container:shop", "GET /sync", 400),
    }


def test_the_output_of_a_running_task_of_proxmox_is_no_log(tmp_path: Path) -> None:
    task = "/var/log/pve/tasks/0/UPID:pve3:000004C3:0005E254:6B3BF060:startall::root@pam:"
    container(tmp_path, 7, "output", at(SINCE, request("/", 200)))
    (tmp_path / "proc/7/fd/1").symlink_to(task)
    write(tmp_path / f"proc/7/root{task}", "Starting CT 103\nTASK OK\n")
    assert not [one for one in reading.read(look(tmp_path)).unread if "pve/tasks" in one]


def test_the_stored_counts_of_a_removed_signal_still_load() -> None:
    stored = '[{"signal": "work", "owner": "a.service", "log": "", "subject": "stored", "counts": {"good": 9}}]'
    assert symptoms.symptoms(reading.Reading(time=1), msgspec.json.decode(stored, type=list[Events])) == []
