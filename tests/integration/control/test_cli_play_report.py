"""``nanny-ops play`` against a real control plane."""

import json
import time
import uuid

from ansible_collections.nanny.ops.plugins.module_utils import play

from nanny_ops.cli.operator.playbooks import play_report
from tests.integration.control.test_cli_signing_key import call


def test_drift_is_listed_and_its_diff_is_shown_as_text(server, operator):
    name, ids = f"{uuid.uuid4().hex[:8]}.yml", {}
    for check in (True, False):
        playing = play.Play(name, check, "2.20.0", time.time)
        playing.record("changed", "pve1", "Write motd", "Play", "ansible.builtin.copy", 0.5, diff="+hello\x1b[2J")
        body = playing.report({"pve1": dict.fromkeys(play.COUNTED, 0) | {"changed": 1}})
        ids[check] = operator.post("/api/play-reports", json=body).raise_for_status().json()["id"]

    listed = call(server, operator, play_report.app, "list", "--playbook", name, "--drift", "--json").stdout
    assert [row["id"] for row in json.loads(listed)] == [ids[True]]
    shown = call(server, operator, play_report.app, "show", ids[True]).stdout
    assert "pve1: Write motd\n+hello" in shown
    assert "\x1b" not in shown
