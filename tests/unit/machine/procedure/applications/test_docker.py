"""Docker's records, one on each line."""

from nanny_ops.machine.procedure.applications import docker
from nanny_ops.machine.procedure.target_query import QueryResult

LINE = '{"env":"PASSWORD=one\x85two"}\n'


def test_a_next_line_character_does_not_end_a_record() -> None:
    assert docker.records(QueryResult(code=0, output=LINE), dict) == [{"env": "PASSWORD=one\x85two"}]


def test_no_part_of_a_record_is_quoted_as_an_error() -> None:
    assert docker.failure(QueryResult(code=1, output=LINE)) == "it ended with exit code 1."
