"""The decisive line of logs in the forms that common programs write; the logs are composed by a model."""

import pytest

from nanny_ops.diagnosis.measure import MAX_TEXT, printable
from nanny_ops.diagnosis.sources.decisive_line import WARNING, gravity, latest_error, reason_of, shortened, since_change
from nanny_ops.diagnosis.sources.log_line import LogLine

END = [
    "* a.service: Main process exited, code=exited, status=1/FAILURE",
    "* a.service: Failed with result 'exit-code'.",
]
#: The decisive line begins with "=", and one of systemd with "*".
LOGS = {
    "gunicorn": [
        "[ERROR] Exception in worker process",
        "Traceback (most recent call last):",
        "    raise ImportError(name)",
        "=ModuleNotFoundError: No module named 'qrcode'",
        "gunicorn.errors.HaltServer: <HaltServer 'Worker failed to boot.' 3>",
    ],
    "python": [
        "WARNING: cannot load theme",
        "KeyError: 'a'",
        "During handling of the above exception",
        "=ValueError: b",
    ],
    "java": [
        "java.lang.IllegalStateException: x",
        "Caused by: a.BeanException: y",
        "=Caused by: java.io.IOException: z",
    ],
    "node": [
        "node:internal/modules/cjs/loader:1340",
        "=Error: libnode.so.72: cannot open shared object file",
        "Node.js v18",
    ],
    "nginx": [
        'nginx: [warn] invalid "ssl"',
        '=nginx: [emerg] unknown directive "x"',
        "nginx: configuration test failed",
    ],
    "mariadb": ["[Note] using error_log /var/log/error.log", "=[ERROR] unknown variable 'x=1'", "[ERROR] Aborting"],
    "cascade": ["=[ERROR] the index is damaged", "[ERROR] plugin failed", "[ERROR] Unknown storage engine"],
    "name": ["* Started failover.service - Failover.", "fail2ban 1.0", "reading", "=ERROR: no such file"],
    "explained": ["[ERROR] start failed", "=[ERROR] port in use"],
    "signal": ["error: no plugin", "=* a.service: Main process exited, code=killed, status=4/ILL"],
    "exec": [
        "=a.service: Failed to locate executable /opt/a: No such file or directory",
        "a.service: Failed at step EXEC",
    ],
    "postgresql": [
        "=FATAL:  could not create shared memory segment: No space left on device",
        "LOG:  database system is shut down",
        "pg_ctl: could not start server",
    ],
    "redis": [
        "*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***",
        "Reading the configuration file, at line 2",
        ">>> 'legacy yes'",
        "=Bad directive or wrong number of arguments",
    ],
    "missing file": ["* Started a.service - A.", "=No such file: /etc/shop.conf"],
    "redis file": [
        "=Can't open the append-only file: Permission denied",
        "Fatal error, exiting",
    ],
    "haproxy": [
        "=[ALERT]    (312) : Binding [/etc/haproxy/haproxy.cfg:9] for frontend web: cannot bind socket",
        "[ALERT]    (312) : [/usr/sbin/haproxy.main()] Some protocols failed to start their listeners! Exiting.",
    ],
    "bind": [
        "=/etc/bind/named.conf:12: missing ';' before end of file",
        "loading configuration: failure",
        "exiting (due to fatal error)",
    ],
    "openvpn": [
        "=Options error: --ca fails with 'ca.crt': No such file or directory (errno=2)",
        "Exiting due to fatal error",
    ],
    "dnsmasq": [
        "=dnsmasq: failed to create listening socket for port 53: Address already in use",
        "FAILED to start up",
    ],
    "php-fpm": [
        "=ERROR: [pool www] cannot get uid for user 'shop'",
        "ERROR: FPM initialization failed",
    ],
    "yarn": ["=the setting legacy_cart has been removed", "error Command failed with exit code 1."],
    "go": ["=open /etc/shop.conf: no such file or directory", 'level=fatal msg="exit status 1"'],
    "wrapper": ["=the licence ended on 2026-12-31", "shop exited with status 1", "Shutting down"],
    "reason and exit": ["error: no plugin", "=Fatal: /etc/shop.conf is empty, exiting"],
    "only the exit": ["INFO listening on port 8080", "=Fatal error, exiting"],
    "last words": ["reading shop.conf", "=the setting legacy_cart has been removed"],
    "earlier attempt": ["fatal: old reason", *END, "* Starting a.service...", "=listen: bad port"],
}


def parsed(texts: list[str]) -> list[LogLine]:
    texts = [text.removeprefix("=") for text in texts]
    return [LogLine("systemd" if text.startswith("* ") else "a", text.removeprefix("* "), 5) for text in texts]


@pytest.mark.parametrize("name", LOGS)
def test_reason_of_picks_the_decisive_log_line(name: str) -> None:
    expected = parsed([text for text in LOGS[name] if text[0] == "="])
    assert [reason_of(parsed([*LOGS[name], *END, "* Failed to start a.service - A."]))] == expected


@pytest.mark.parametrize("name", LOGS)
def test_the_evidence_of_a_patch_has_the_same_line_as_a_diagnosis(name: str) -> None:
    (expected,) = parsed([text for text in LOGS[name] if text[0] == "="])
    assert since_change([], [line.text for line in parsed([*LOGS[name], *END])]) == expected.text


@pytest.mark.parametrize("name", ["gunicorn", "java", "node", "nginx", "mariadb", "postgresql", "redis"])
def test_a_log_file_without_the_lines_of_systemd_has_that_line_too(name: str) -> None:
    (expected,) = parsed([text for text in LOGS[name] if text[0] == "="])
    assert since_change([], [line.text for line in parsed(LOGS[name])]) == expected.text


def test_a_program_that_ends_without_a_word_is_explained_by_its_exit() -> None:
    texts = [line.text for line in parsed(END)]
    assert since_change([], texts) == texts[0]
    assert since_change(texts, texts) == ""


def test_the_error_of_a_running_service_counts_though_an_earlier_run_failed_without_one() -> None:
    texts = [line.text for line in parsed(["loading", *END, "* Started a.service - A.", "KeyError: 'cart'"])]
    assert since_change([], texts) == "KeyError: 'cart'"


def test_a_line_that_the_log_had_before_the_patch_is_not_the_cause() -> None:
    old, cause = "12:00 error: peer 7 not found", "fatal: no key"
    assert since_change([old], [cause, old.replace("7", "9"), "app.service: Failed with result"]) == cause


def test_what_a_database_logs_at_its_restart_is_not_the_cause() -> None:
    assert since_change([], ["FATAL:  terminating connection due to administrator command"]) == ""


def test_a_crash_of_a_worker_is_a_cause_and_a_warning_of_what_may_fail_is_none() -> None:
    crash = "WARNING: [pool www] child 812 exited on signal 11 (SIGSEGV) after 2 seconds from start"
    assert since_change([], [crash, "NOTICE: [pool www] child 815 started"]) == crash
    assert since_change([], ["# WARNING Memory overcommit must be enabled! Without it, a save may fail"]) == ""


def test_without_systemd_the_last_words_of_a_daemon_that_has_ended_are_quoted() -> None:
    lines = ["reading shop.conf", "the setting legacy_cart has been removed"]
    assert (since_change([], lines, has_ended=True), since_change([], lines)) == (lines[1], "")
    assert since_change(lines, lines, has_ended=True) == ""


def test_a_line_that_announces_the_reason_is_joined_with_it() -> None:
    lines = parsed(["AH00526: Syntax error on line 3 of /etc/a.conf:", "Invalid command 'x'", *END])
    assert reason_of(lines).text == "AH00526: Syntax error on line 3 of /etc/a.conf: Invalid command 'x'"


def test_stray_visitors_and_counters_hide_no_error() -> None:
    quiet = ['[error] open() "/srv/x" failed (2: No such file or directory), client: 192.0.2.9', "synced, errors=0"]
    assert [gravity(text) for text in quiet] == [WARNING, 0]
    assert "too large" in latest_error(parsed(["[error] client intended to send too large body", *quiet])).text


def test_a_refusal_without_the_word_error_counts() -> None:
    assert gravity("userauth_pubkey: signature algorithm ssh-rsa not in PubkeyAcceptedAlgorithms [preauth]") > WARNING
    assert gravity("WARNING: [pool www] server reached pm.max_children setting (5)") == WARNING


def test_the_reason_at_the_end_of_a_long_line_reaches_the_answer() -> None:
    [line] = parsed([f"A87: {'delays=0.02/0.1/0.13/0, ' * 10}status=deferred (no mechanism available)"])
    assert printable(shortened(line, MAX_TEXT).text).endswith("status=deferred (no mechanism available)")


def test_the_setting_that_haproxy_rejects_is_quoted_and_not_its_summary() -> None:
    cause = (
        "[ALERT]    (116) : config : parsing [/etc/haproxy/haproxy.cfg:42] : 'option httpchk' : hiding headers or body "
        "at the end of the version string is unsupported.Use 'http-check send' directive instead.."
    )
    journal = [
        "[NOTICE]   (116) : haproxy version is 3.0.11-1+deb13u6",
        "[NOTICE]   (116) : path to executable is /usr/sbin/haproxy",
        cause,
        "[ALERT]    (116) : config : Error(s) found in configuration file : /etc/haproxy/haproxy.cfg",
        "[ALERT]    (116) : config : Fatal errors found in configuration.",
        "haproxy.service: Main process exited, code=exited, status=1/FAILURE",
        "haproxy.service: Failed with result 'exit-code'.",
    ]
    assert since_change([], journal) == cause


def test_a_wrapped_sentence_is_quoted_to_its_end() -> None:
    first = "curl failed to verify the legitimacy of the server and therefore could not"
    second = "establish a secure connection to it. To learn more about this situation and"
    assert since_change([], [first, second]) == f"{first} establish a secure connection to it."
    assert since_change([], [first, "Closing the connection."]) == first


def test_of_a_running_service_the_reason_is_quoted_and_not_the_end_of_its_worker() -> None:
    lines = parsed(["error: the queue is locked", "Fatal error, exiting"])
    assert latest_error(lines) == lines[0]
