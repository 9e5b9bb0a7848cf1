"""Which pages are requested, when an answer is wrong, and which line belongs to it. The outputs are synthetic."""

from typing import Any

import pytest

from tests.diagnosis_faults.replay import CONTAINER, Replay, replay, stat_line

ONE, TWO = "shop.test", "old.test"


def socket(port: int) -> str:
    return f"0: 00000000:{port:04X} 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 {port} 1\n"


def page(host: str, status: int, first: str = "", quiet: str = "", again: str | None = None, body: str = "") -> str:
    answer = f"answer page {status} 0 90 http://{host}:80/ text/html -\nbody {body or 'Hello'}\n"
    first, quiet, again = (
        "".join(f"log app.service\t{line}\n" for line in text.splitlines())
        for text in (first, quiet, first if again is None else again)
    )
    windows = f"window first\n{answer}{first}window quiet\n{quiet}window again\n{answer}{again}"
    return f"page 127.0.0.1=http://{host}:80/\n{windows}"


def ask(question: str, visit: Any = "", hosts: tuple[str, ...] = (ONE,), more: dict[str, str] | None = None) -> Replay:
    outputs = {
        "^visit": visit,
        "-f 1-30": "100.00 0\n" + stat_line(7, "nginx"),
        " 0A ": socket(80) + socket(6379) + socket(9100),
        "^ls -l .*socket": "/proc/7/fd:\nlrwx 1 a a 64 Jan 1 00:00 6 -> socket:[80]",
        "/etc/nginx/nginx.conf": "".join(f"/etc/nginx/sites-enabled/{host}:server_name {host}\n" for host in hosts),
    }
    return replay(CONTAINER, (more or {}) | outputs, question=question)


def requested(played: Replay) -> list[str]:
    visits = [one.command for step in played.steps for one in step.commands if one.command.startswith("visit ")]
    return [word.partition("=")[2] for command in visits for word in command.split() if "=" in word]


@pytest.mark.parametrize(
    ("question", "urls"),
    [
        ("The website fails", ["http://shop.test:80/", "http://old.test:80/"]),
        ("The shop fails", ["http://shop.test:80/"]),
        ("http://wiki.example/Main_Page?title=a fails", ["http://wiki.example:80/Main_Page"]),
        ("http://shop.test/admin/delete/7 fails", []),
        ("The page on port 9100 or port 6379 fails", []),
        ("The disk is full", []),
    ],
)
def test_only_harmless_pages_of_the_question_are_requested_from_web_servers(question: str, urls: list[str]) -> None:
    assert requested(ask(question, hosts=(ONE, TWO))) == urls


def test_the_line_of_both_requests_is_the_cause_whatever_its_words() -> None:
    noise, own = "FATAL: cannot open the scanner", "Der Warenkorb braucht Schema 12"
    visit = page(ONE, 500, f"{noise}\nERROR: only once\n{own}", noise, f"{noise}\n{own}")
    (cause,) = ask("The shop fails", visit).diagnosis.causes
    assert cause.title.endswith(own)
    assert "scanner" not in str(cause)


def test_a_line_that_a_working_page_causes_too_is_no_cause() -> None:
    line = "ERROR: cannot reach the newsletter"
    played = ask("The website gives 500", page(ONE, 500, line) + page(TWO, 200, line), (ONE, TWO))
    assert (played.causes, played.diagnosis.leads[0].rule) == ([], "page-wrong")


def test_a_line_from_before_the_last_good_check_is_no_cause() -> None:
    line, good = "ERROR: cannot reach the newsletter", "2027-01-15T07:00:00.000Z"
    more = {
        "^date": "1800000000 +0000",
        "show --all": "Id=app.service\nActiveState=active\nSubState=running",
        "-u app": f"1799990000.0 a app[9]: {line}",
        "profile kept": f"now 2027-01-15T08:00:00.000Z\nhistory a {good}\n"
        f"{good} {good} - 1 0 page http://shop.test/ 200,text/html - -\n",
        "profile now": "end a",
        "profile pages": "",
    }
    played = ask("The shop fails", page(ONE, 500, line), more=more)
    assert (played.causes, played.rows("page_answer")[0]["last_good"]) == ([], 3600)
    assert ask("The shop fails", page(ONE, 500, line)).causes == ["request-logs-error"]


def test_a_status_that_may_be_intended_counts_only_if_the_question_describes_it() -> None:
    visit = page(ONE, 404, "ERROR: no route matches")
    assert ask("The shop fails", visit).causes == []
    assert ask("The shop gives 404", visit).causes == ["request-logs-error"]


def test_a_broken_site_beside_a_working_one_is_only_a_lead_unless_it_is_named() -> None:
    visit = page(ONE, 200) + page(TWO, 500, "ERROR: the table is gone")
    played = ask("A colleague saw an error on the website", visit, (ONE, TWO))
    assert played.causes == []
    assert "request-logs-error" in [lead.rule for lead in played.diagnosis.leads]


def test_an_answer_that_is_good_the_second_time_is_no_cause() -> None:
    visit = page(ONE, 500, "ERROR: not ready").replace("again\nanswer page 500", "again\nanswer page 200")
    assert ask("The shop fails", visit).causes == []


def test_an_agent_that_refuses_the_visit_leaves_the_pages_unchecked() -> None:
    diagnosis = ask("The shop fails", {"status": "refused", "error": "Not in the catalogue."}).diagnosis
    assert "web pages: no page was requested: Not in the catalogue." in diagnosis.unchecked
    assert not any(line.startswith("web pages") for line in diagnosis.healthy)


def test_a_log_that_grew_and_may_not_be_read_is_named() -> None:
    before, after = (f"size {size} 640 /var/www/a/app.log\nsize 5 640 /var/www/a/idle.log\n" for size in (1, 2))
    more = {"^timeout 4 find /var/www /opt": "/var/www/a/app.log", "; visit ": before + page(ONE, 500) + after}
    lead = ask("The shop fails", more=more).diagnosis.leads[0]
    assert [step.text for step in lead.plan] == ["Read the end of /var/www/a/app.log."]


def test_a_line_keeps_a_client_other_than_the_investigation() -> None:
    visit = page(ONE, 403, '[error] access forbidden by rule, client: 127.0.0.9, request: "GET / HTTP/1.0"')
    assert ask("The shop gives 403", visit).diagnosis.causes[0].title.endswith("by rule, client: 127.0.0.9")


def test_a_line_from_the_pause_of_another_page_is_no_cause() -> None:
    line = "ERROR: the upload of telemetry failed"
    assert ask("The website fails", page(ONE, 500, line) + page(TWO, 500, quiet=line), (ONE, TWO)).causes == []


def test_the_detail_of_a_refused_login_is_part_of_its_line() -> None:
    visit = page(ONE, 500, "FATAL:  password authentication failed\nDETAIL:  Role shop does not exist.")
    assert ask("The shop fails", visit).diagnosis.causes[0].title.endswith("failed DETAIL: Role shop does not exist.")


def test_no_server_is_called_inactive_if_systemd_does_not_answer() -> None:
    more = {"show --all": {"status": "timeout"}, "list-unit-files": "postgresql.service enabled"}
    visit = page(ONE, 500, "ERROR: connection to 127.0.0.1:5432 refused")
    assert "inactive" not in str(ask("The shop and its database fail", visit, more=more).diagnosis)


def test_a_page_without_an_answer_is_not_called_normal() -> None:
    diagnosis = ask("The website looks odd", page(ONE, 0)).diagnosis
    assert [line for line in diagnosis.healthy if "no answer" in line] == []
    assert "web pages: http://shop.test/ gives no answer" in diagnosis.unchecked
