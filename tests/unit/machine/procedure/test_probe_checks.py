"""What an answer says about health."""

from pathlib import Path

import pytest

from nanny_ops.machine.procedure import probe_checks
from nanny_ops.machine.procedure.target_query import QueryResult
from nanny_ops.machine.run import run
from nanny_ops.protocol.probe import Probe
from tests.support.programs import need_program

#: An exit code of curl.
UNSUPPORTED_PROTOCOL = 1
PAGE = Probe(kind="http", port=80, status=200, body="fine")
HEAD = "HTTP/1.1 200 OK\r\nServer: fine\r\n\r\n"


def test_a_profile_that_was_cut_short_is_unknown() -> None:
    output = "port tcp/22 0.0.0.0 sshd ssh.service\n"
    assert probe_checks.parse_profile(QueryResult(code=0, output=f"{output}end a\n")) is not None
    assert probe_checks.parse_profile(QueryResult(code=0, output=output)) is None
    assert probe_checks.parse_profile(QueryResult(code=0, output=f"{output}end a\n", complete=False)) is None
    assert probe_checks.parse_profile(QueryResult(code=1, output="")) is None


def test_a_page_inside_a_machine_has_its_status_and_type() -> None:
    page = "HTTP/1.1 200 OK\r\ncontent-type: Text/HTML; charset=x\r\n\r\nContent-Type: text/plain"
    rows = [probe_checks.page_row(PAGE, *answer) for answer in ((0, page), (7, ""), (127, ""))]
    assert rows == ["page http://127.0.0.1:80/ 200,text/html - -", "page http://127.0.0.1:80/ none - -", ""]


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
def test_http_probe_evaluates_a_response_fetched_inside_a_vm(answer: QueryResult, healthy: bool | None) -> None:
    assert probe_checks.evaluate(PAGE, answer)[0] is healthy


def test_no_query_exceeds_the_profile_output_limit() -> None:
    asked = [
        probe_checks.build_query(Probe(kind=kind)) for kind in ("unit", "command", "load", "services", "tcp", "http")
    ]
    assert max(one.max_output for one in asked) == probe_checks.PROFILE_MAX_OUTPUT


def test_curl_in_a_machine_speaks_no_other_protocol_than_http(tmp_path: Path) -> None:
    need_program("curl")
    (tmp_path / "file").write_text("content")
    query = probe_checks.build_query(Probe(kind="http", url=f"file://localhost{tmp_path}/file"))
    result = run(query.argv, timeout=query.seconds)
    assert (result.exit_code, result.stdout) == (UNSUPPORTED_PROTOCOL, b"")
