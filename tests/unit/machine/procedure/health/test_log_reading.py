"""The real reader counts the recorded logs of Debian's servers, and synthetic logs in further forms."""

import json
import shutil
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.health.logs import reading, symptoms
from nanny_ops.machine.procedure.target_query import QueryResult
from tests.support.recorded_logs import ACCESS, answer, lines, look, unpack, write
from tests.support.shells import SHELLS

pytestmark = pytest.mark.process
each_shell = pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
CRASHES = {(name, f"{name}.service") for name in ("apache2", "nginx", "php8.2-fpm", "worker")}
FAILURES = {
    *((name, "GET /orders/*") for name in ("shop", "nginx", "haproxy", "caddy")),
    *((name, "logins") for name in ("postgresql@15-main", "dovecot", "mosquitto", "vsftpd", "ssh", "radicale")),
    ("apache2", "GET /notes/"),
    ("radicale", "PROPFIND /anna/"),
    ("postfix@-", "deliveries"),
    ("dnsmasq", "queries"),
    ("export", "export.service"),
    ("", "cron: /usr/local/bin/backup"),
}


def subjects(result: QueryResult, state: str = "fails") -> set[tuple[str, str]]:
    logs = reading.read(result)
    assert logs.time
    found = (one for one in symptoms.symptoms(logs) if one.state == state and one.ability != "error_line")
    return {(one.owner.removesuffix(".service"), one.subject) for one in found}


@each_shell
def test_each_recorded_fault_is_found_and_nothing_private_leaves_the_guest(tmp_path: Path, shell: list[str]) -> None:
    at = unpack(tmp_path)
    result = answer(tmp_path, at["bad_patch"], at["broken"], at["downgrade"], shell)
    assert subjects(result) == FAILURES | CRASHES
    assert not reading.read(result).unread
    assert not [word for word in ("192.0.2", "203.0.113", "hunter2", "anna@", "shop.test") if word in result.output]
    by_subject = {one.subject: one for one in symptoms.symptoms(reading.read(result))}
    assert "No module named 'barcode'" in by_subject["export.service"].quote
    assert "/var/www/html/notes/index.php" in " ".join(by_subject["GET /notes/"].errors)


@pytest.mark.parametrize("until", ["sound", "bad_patch"], ids=["only strangers", "strangers and clients"])
def test_restarts_scanners_and_password_guessers_are_no_symptom(tmp_path: Path, until: str) -> None:
    at = unpack(tmp_path)
    assert not subjects(answer(tmp_path, at["good_patch"], at["good_patch"], at[until]))


def test_a_symptom_ends_with_successes_and_not_with_silence(tmp_path: Path) -> None:
    at = unpack(tmp_path)
    times, own = (at["bad_patch"], at["broken"]), [(at["downgrade"], at["mended"] - 1)]
    assert subjects(answer(tmp_path, *times, at["mended"], own_checks=own)) >= FAILURES
    assert subjects(answer(tmp_path, *times, at["end"], own_checks=own), "works") >= FAILURES


def test_syslog_and_compressed_copies_replace_a_lost_journal(tmp_path: Path) -> None:
    at = unpack(tmp_path)
    shutil.rmtree(tmp_path / "var/log/journal")
    for file in [*tmp_path.glob("var/log/**/*log")]:
        write(file.with_name(f"{file.name}.2.gz"), file.read_text(), file.stat().st_mtime)
        file.write_text("")
    assert subjects(answer(tmp_path, at["bad_patch"], at["broken"], at["downgrade"])) == FAILURES | CRASHES


@each_shell
def test_usual_forms_of_times_and_requests_are_read(tmp_path: Path, shell: list[str]) -> None:
    forms = {
        "vhost": 'shop.test:443 2001:db8::7 - - [%d/%b/%Y:%T +0000] "GET PATH HTTP/2.0" STATUS 404\r',
        "gin": '[GIN] %Y/%m/%d - %T | STATUS |  1.2ms |  192.0.2.7 | GET      "PATH"',
        "gitea": "%Y/%m/%d %T [I] router: completed GET PATH for 192.0.2.7:0, STATUS Done in 3.1ms",
        "uwsgi": "[pid: 301] 192.0.2.7 [%a %b %e %T %Y] GET PATH => generated 404 bytes in 300 msecs (HTTP/1.1 STATUS)",
        "flask": '192.0.2.7 - - [%d/%b/%Y %T] "\x1b[35mGET PATH HTTP/1.1\x1b[0m" STATUS -',
        "squid": "%s.123    404 192.0.2.7 TCP_MISS/STATUS 301 GET http://shop.testPATH - HIER_DIRECT/192.0.2.9 -",
        "pino": '{"level":30,"time":%s123,"req":{"method":"GET","url":"PATH"},"res":{"statusCode":STATUS}}',
        "traefik": '{"DownstreamStatus":STATUS,"RequestMethod":"GET","RequestPath":"PATH","time":"%FT%TZ"}',
        "logfmt": "t=%FT%T+00:00 level=info method=GET path=PATH status=STATUS",
        "american": "%m/%d/%Y, %I:%M:%S %p GET PATH STATUS 3 ms",
        "npm": '[%d/%b/%Y:%T +0000] - - STATUS - GET https homeassistant.example.test "PATH" [Length 5] "App 301 x"',
        "german": "%d.%m.%Y %T STATUS GET PATH",
        "yearless": "%b %e %T GET PATH STATUS",
    }
    for name, form in forms.items():
        write(tmp_path / f"opt/my app/logs/{name}.log", lines(form.replace("PATH", f"/{name}/%M")))
    assert subjects(look(tmp_path, shell)) == {("", f"GET /{name}/*") for name in forms}


@pytest.mark.parametrize(
    ("old", "new", "failing"),
    [
        ("%F %T reading %M stored", "%F %T ERROR bad checksum", set()),
        (ACCESS, ACCESS.replace("curl/8", "nanny-ops-health-check"), set()),
        (ACCESS, ACCESS.replace("STATUS", "404"), set()),
        (ACCESS, ACCESS.replace(".7", ".9").replace("%M ", "%M?id=' "), set()),
        (ACCESS, ACCESS.replace(".7", ".9"), {"GET /items/*"}),
        (ACCESS, ACCESS.replace("%M ", "new "), {"GET /items/..."}),
        ("%F %T Accepted password for anna from 192.0.2.7", "%F %T Failed password for root from 192.0.2.7", set()),
        ("%F %T idle", "%F %T Invalid user segfault from 203.0.113.9", set()),
    ],
)
def test_only_failures_in_place_of_successes_count(tmp_path: Path, old: str, new: str, failing: set[str]) -> None:
    write(tmp_path / "var/log/app.log", lines(old, new))
    assert {subject for _, subject in subjects(look(tmp_path))} == failing


def test_a_group_of_routes_names_the_request_that_failed(tmp_path: Path) -> None:
    write(tmp_path / "var/log/app.log", lines(ACCESS, ACCESS.replace("%M ", "new ")))
    (found,) = [one for one in symptoms.symptoms(reading.read(look(tmp_path))) if one.state == "fails"]
    assert (found.subject, found.example) == ("GET /items/...", "GET /items/new")
    assert " requests such as GET /items/new at " in found.text


@each_shell
def test_quotes_are_masked_in_the_guest(tmp_path: Path, shell: list[str]) -> None:
    secrets = ["password=hunter2", '"api_key": "hunter2"', "Bearer hunter2", "pg://a:hunter2@db", "/a?b=hunter2"]
    secrets += ["hunter2@mail.test", "hunter2.test[192.0.2.7]", "[2001:db8::7]:80", "a1b2hunter2c3d4"]
    for number, secret in enumerate(secrets):
        write(tmp_path / f"var/log/app{number}.log", lines("%F %T idle", f"%F %T ERROR Net::Mail got {secret}"))
    output = look(tmp_path, shell).output
    assert output.count("ERROR Net::Mail got") >= len(secrets)
    assert not [word for word in ("hunter", "192.0", "db8") if word in output]


def test_a_large_log_is_sampled_on_both_sides_of_the_patch(tmp_path: Path) -> None:
    write(tmp_path / "var/log/access.log", lines("\n".join([ACCESS] * 100), seconds=range(-300, 301)))
    result = look(tmp_path)
    assert subjects(result) == {("", "GET /items/*")}
    assert sum(reading.read(result).sampled["/var/log/access.log"]) < 30_000


def test_a_log_without_times_is_divided_by_its_old_size_or_named_as_unread(tmp_path: Path) -> None:
    file = tmp_path / "var/log/app.log"
    write(file, lines("GET /a STATUS"))
    assert subjects(look(tmp_path, old_sizes={str(file): 5 * len("GET /a 200\n")})) == {("", "GET /a")}
    assert "/var/log/app.log have no known form" in reading.read(look(tmp_path)).unread[-1]


def test_a_search_for_log_files_that_times_out_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path / "bin/find", "#!/bin/sh\nexit 124\n")
    (tmp_path / "bin/find").chmod(0o755)
    monkeypatch.setattr("tests.support.recorded_logs.path_for", lambda _: f"{tmp_path}/bin:/usr/bin:/bin")
    assert "took too long" in reading.read(look(tmp_path, ["sh"])).unread[-1]


def test_a_damaged_file_and_a_missing_system_log_are_named(tmp_path: Path) -> None:
    write(tmp_path / "var/log/app.log.1.xz", "not compressed" * 9)
    missing, damaged = reading.read(look(tmp_path)).unread
    assert "neither a journal nor a syslog" in missing
    assert "/var/log/app.log.1.xz" in damaged


def test_the_syslog_of_busybox_is_read_from_memory(tmp_path: Path) -> None:
    head = "%b %e 09:%M:%S guest daemon.info app[7]:"  # the guest's own zone
    write(tmp_path / "logread", lines(f"{head} GET /a STATUS", seconds=range(-100, 100, 20)))
    assert subjects(look(tmp_path, SHELLS[0])) == {("app", "GET /a")}


def test_the_logs_of_containers_are_read_with_any_driver(tmp_path: Path) -> None:
    entry = {"log": '"GET /a HTTP/1.1" STATUS 5\n', "stream": "stdout", "time": "%FT%T.123456789Z"}
    write(tmp_path / "1f-json.log", lines(json.dumps(entry, separators=(",", ":"))))
    write(tmp_path / "docker-logs", lines("%FT%T.123456789Z GET /b STATUS"))
    write(tmp_path / "docker-container", f"container:a {tmp_path}/1f-json.log\ncontainer:b \n")
    for name, text in {"var/run/docker.sock": "", "proc/7/comm": "dockerd", "docker-ps": "1f\n2e"}.items():
        write(tmp_path / name, text)
    assert subjects(look(tmp_path)) == {("container:a", "GET /a"), ("container:b", "GET /b")}


@each_shell
@pytest.mark.parametrize(("next_user", "notes"), [("anna", 0), ("ben", 2)])
def test_a_mistyped_password_is_no_new_error(tmp_path: Path, shell: list[str], next_user: str, notes: int) -> None:
    login = "%F %T imap-login: Login: user=<{}>, method=PLAIN, rip=127.0.0.1"
    refusal = (
        "%F %T pam_unix(dovecot:auth): authentication failure; tty=dovecot ruser=anna rhost=127.0.0.1  user=anna\n"
        "%F %T imap-login: Disconnected: Connection closed (auth failed, 1 attempts): user=<anna>, rip=127.0.0.1\n"
    )
    write(tmp_path / "var/log/imap.log", lines(login.format("anna"), refusal + login.format(next_user)))
    found = symptoms.symptoms(reading.read(look(tmp_path, shell)))
    assert [one.ability for one in found if one.state == "fails"] == ["error_line"] * notes


def test_a_quote_that_is_cut_ends_with_dots(tmp_path: Path) -> None:
    write(tmp_path / "var/log/app.log", lines("%F %T idle", "%F %T ERROR" + " and so on" * 40))
    assert reading.read(look(tmp_path)).since[0].quote.endswith("...")
