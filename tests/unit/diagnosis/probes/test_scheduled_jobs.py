"""What cron itself says about its tables; the lines are composed by a model."""

import pytest

from tests.diagnosis_faults.replay import CONTAINER, Replay, replay
from tests.unit.diagnosis.test_shipped_rules import COMPOSED

CASE = COMPOSED["cron-file-rejected"]


def asked(outputs: dict[str, str], question: str = CASE["question"]) -> Replay:
    return replay(CONTAINER, CASE["outputs"] | {"^date": "1800000000 +0000"} | outputs, question=question)


@pytest.mark.parametrize(
    ("line", "file"),
    [
        ("(*system*data) ERROR (Missing newline before EOF, this crontab file will be ignored)", "/etc/cron.d/data"),
        ("(root) BAD FILE MODE (/etc/cron.d/data)", "/etc/cron.d/data"),
        ("(data) INSECURE MODE (mode 0600 expected) (crontabs/data)", "/var/spool/cron/crontabs/data"),
    ],
)
def test_a_complaint_is_found_behind_the_runs_of_other_jobs(line: str, file: str) -> None:
    outputs = {
        "-u cron": "1799999900.0 a CRON[7]: (root) CMD (true)\n" * 60,
        "-t cron": f"1799999000.0 a cron[4]: {line}",
        f"%n' {file}": f"1799998990 1799998990 {file}",
    }
    assert asked(outputs).diagnosis.causes[0].title.startswith(f"cron rejects {file}: ")


@pytest.mark.parametrize("times", ["1799998990 1799999500 /etc/cron.d/data", "stat: No such file or directory"])
def test_a_complaint_is_over_once_the_file_has_a_new_mode_or_is_gone(times: str) -> None:
    assert asked({"%n' /etc/cron.d/data": times}).rows("rejected_table") == []


def test_a_table_that_the_question_does_not_name_is_only_a_lead() -> None:
    played = asked({}, "The nightly report did not run")
    assert played.causes == []
    assert "cron rejects" in played.diagnosis.root_cause
