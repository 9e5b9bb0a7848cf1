"""``nanny-ops rollout`` against the app."""

import json

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.patching.run_options import parse_ring
from nanny_ops.cli.operator.rollouts import rollout
from nanny_ops.errors import SettingsError


def run(line: str, answer: str = "", code: int = 0) -> str:
    result = CliRunner().invoke(rollout.app, line, input=answer)
    assert result.exit_code == code, (result.output, result.exception)
    return result.stdout


@pytest.mark.usefixtures("order_command")
def test_plan_start_approve_abort(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rollout, "connect", order.connect)
    options = "--tag web --apply --ring name=web1,bake=1h --approvers 1"
    assert "Ring web1: 4 at a time, 0 may fail, bakes 1 h" in run(f"plan {options}")
    digest = json.loads(run(f"plan {options} --json"))["hash"]
    key = json.loads(run(f"start May {options} --plan {digest} --json"))["id"]
    assert digest[:12] in run(f"approve {key}", "n\n", code=1)
    assert "May" in run("list --state awaiting_approval")
    assert digest[:12] in run(f"show {key}")
    assert "1 running" in run(f"approve {key}", "y\n")
    assert "Ring web1: 4 at a time" not in run(f"show {key}")
    assert "Aborted by" in run(f"abort {key}")
    assert run(f"targets {key}").count("skipped") == 2


def test_parse_ring_reads_options_and_rejects_invalid_ones() -> None:
    assert parse_ring("50%, failures=10%,tag=a,tag=b") == {"percent": 50, "max_failure_percent": 10, "tags": ["a", "b"]}
    for text in ("canaries", "50", "concurrency=5%", "tag="):
        with pytest.raises(SettingsError, match="tag=TAG"):
            parse_ring(text)
