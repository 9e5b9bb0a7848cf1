"""What an answer says about health."""

import pytest

from nanny_ops.machine.procedure import probe_checks
from nanny_ops.machine.procedure.target_query import QueryResult
from nanny_ops.protocol.probe import Probe

PAGE = Probe(kind="http", port=80, status=200, body="fine")
HEAD = "HTTP/1.1 200 OK\r\nServer: fine\r\n\r\n"


def test_services_that_come_and_go_are_no_loss() -> None:
    output = "service apt-daily.service\nservice sshd.service\nport 8001\nport 0016\nport x\n"
    assert probe_checks.parse_services(QueryResult(code=0, output=output)) == {"sshd.service", "port 22"}
    assert probe_checks.parse_services(QueryResult(code=0, output=output, complete=False)) is None
    assert probe_checks.parse_services(QueryResult(code=1, output="")) is None


@pytest.mark.parametrize(
    ("answer", "healthy"),
    [
        (QueryResult(code=0, output=f"{HEAD}All is fine."), True),
        (QueryResult(code=0, output=f"{HEAD}All is well."), False),
        (QueryResult(code=0, output=HEAD.replace("200", "503") + "fine"), False),
        (QueryResult(code=7, output=""), False),
        (QueryResult(code=127, output=""), None),
        (QueryResult(code=None, output="It is not running."), None),
    ],
)
def test_a_page_that_was_fetched_inside_a_machine(answer: QueryResult, healthy: bool | None) -> None:
    assert probe_checks.evaluate(PAGE, answer, None)[0] is healthy


def test_no_question_may_say_more_than_a_round_takes() -> None:
    asked = [
        probe_checks.build_query(Probe(kind=kind)) for kind in ("unit", "command", "load", "services", "tcp", "http")
    ]
    assert max(one.max_output for one in asked) == probe_checks.SERVING_MAX_OUTPUT
