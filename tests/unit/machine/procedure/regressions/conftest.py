from pathlib import Path

import pytest

from nanny_ops.machine.procedure.health.logs import reading
from tests.unit.machine.procedure.regressions.guest import Guest


@pytest.fixture
def guest(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Guest:
    made = Guest(tmp_path)
    monkeypatch.setattr(reading, "read", lambda answer: made.read_logs(int(answer.output)))
    made.run_job(works=True)
    made.patch(app="2", tool="2", other="2")
    return made
