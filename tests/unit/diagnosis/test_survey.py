"""Requests and outputs."""

import pytest

from nanny_ops.diagnosis import survey
from nanny_ops.diagnosis.sources import counters
from nanny_ops.protocol.diagnosis import CommandResult, Scope


def test_a_command_is_requested_once_and_is_pending() -> None:
    current = survey.Survey("", Scope(), [])
    current.run("uptime", "node")
    with pytest.raises(survey.Pending):
        current.twice("uptime")[1].require()
    assert (len(current.requests), current.needs_pause) == (1, True)


def test_a_line_that_was_cut_off_is_dropped() -> None:
    assert survey.Output("cat", CommandResult(id="", command="", output="12\n3", truncated=True)).lines == ["12"]


def test_an_older_agent_reports_a_missing_program_by_its_status() -> None:
    with pytest.raises(survey.Unchecked, match="stat is not installed"):
        survey.Output("timeout 5 stat /", CommandResult(id="", command="", exit_code=127)).require(any_status=True)


def test_output_that_cannot_be_parsed_is_explained_without_the_name_of_an_exception() -> None:
    current = survey.Survey("", Scope(), [])
    with current.part():
        int("Permission denied")
    assert current.gaps == [("", survey.UNEXPECTED)]


@pytest.mark.parametrize(
    ("text", "missing"), [("/proc/stat:cpu {}", "/proc/uptime"), ("/proc/uptime:{} 0", "/proc/stat")]
)
def test_a_file_that_a_probe_needs_and_cannot_read_is_named(text: str, missing: str) -> None:
    first, second = (survey.Output("grep", CommandResult(id="", command="", output=text.format(n))) for n in (1, 2))
    with pytest.raises(survey.Unchecked, match=f"^{missing} is missing or cannot be read$"):
        counters.interval((first, second)).after["/proc/stat"]
