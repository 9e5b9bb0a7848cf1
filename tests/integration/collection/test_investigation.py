"""The modules investigation and investigation_info, with a control plane whose scripted model proposes a reboot."""

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.fakes.model import resolution
from tests.integration.collection.conftest import Ansible, task
from tests.integration.control.conftest import Server, enrol_by, make_server, sign_in
from tests.integration.control.conversation import investigating

ISSUE = "Uploads are failing"
APPROVAL = {"state": "approved", "investigation_id": "{{ found.investigation.id }}", "action": 1}
TASKS = [
    task("check mode", "investigation", check=True, hostname="pve1", issue=ISSUE),
    {**task("found", "investigation", hostname="pve1", issue=ISSUE), "register": "found"},
    task("listed", "investigation_info", status="completed"),
    task("approved", "investigation", **APPROVAL),
    task("approved again", "investigation", **APPROVAL),
    {
        **task("late", "investigation", hostname="offline", issue=ISSUE, wait_timeout=0),
        "register": "late",
        "ignore_errors": True,
    },
    task("cancelled", "investigation", state="cancelled", investigation_id="{{ late.investigation.id }}"),
]


@pytest.fixture
def plane(tmp_path: Path) -> Iterator[Server]:
    script = tmp_path / "answers.json"
    script.write_text(json.dumps([resolution(actions=[{"action": "reboot"}])]))
    server = make_server(tmp_path / "data", NANNY_LLM_PROVIDER="scripted", NANNY_LLM_MODEL=str(script))
    server.start()
    yield server
    server.stop()


def test_investigate_approve_and_cancel(plane: Server, tmp_path: Path) -> None:
    with sign_in(plane, "operator") as operator:
        agent = enrol_by(plane, operator, "pve1")
        enrol_by(plane, operator, "offline").client.close()
    with closing(agent.client), investigating(agent):
        run = Ansible(plane.url, operator.headers["Authorization"].removeprefix("Bearer "), tmp_path).play(TASKS)
    assert (run.code, run.changes()) == (0, ["approved", "cancelled"]), run
    found = run["found"].result["investigation"]
    assert (found["diagnosis"]["causes"][-1]["title"], run["listed"].result["investigations"]) == (
        "The log grows.",
        [found],
    )
    assert run["approved"].result["investigation"]["actions"][0]["order_id"].startswith("reboot-")
    assert "did not end within 0 s" in run["late"].result["msg"]
