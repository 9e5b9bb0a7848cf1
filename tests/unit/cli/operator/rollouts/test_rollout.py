"""``nanny-ops rollout`` against the app."""

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching.run_options import parse_ring
from nanny_ops.cli.operator.rollouts import rollout
from nanny_ops.errors import SettingsError
from tests.unit.cli.operator.test_mistakes import Run, answer, run

__all__ = ["run"]


def test_preview_start_approve_abort(run: Run) -> None:
    def said(line: str, reply: str = "", code: int = 0) -> str:
        result = CliRunner().invoke(rollout.app, line, input=reply)
        assert result.exit_code == code, (result.output, result.exception)
        return result.stdout

    line, ring = "patch --tag web --ring name=web1,bake=1h,concurrency=4 --approvers 1", "Ring web1: 4 at a time"
    assert f"{ring}, 0 may fail, bakes 1 h" in run(f"{line} --preview").stdout
    digest = answer(run, f"{line} --preview")["hash"]
    assert answer(run, "rollout list") == []
    key = answer(run, f"{line} --plan {digest} --yes --no-wait")["id"]
    assert digest[:12] in said(f"approve {key}", "n\n", code=1)
    assert "tag web" in said("list --state awaiting_approval")
    assert digest[:12] in said(f"show {key}")
    assert "1 running" in said(f"approve {key}", "y\n")
    assert ring not in said(f"show {key}")
    assert "Aborted by" in said(f"abort {key}")
    assert said(f"targets {key}").count("skipped") == 2


def test_parse_ring_reads_options_and_rejects_invalid_ones() -> None:
    assert parse_ring("50%, failures=10%,tag=a,tag=b") == {"percent": 50, "max_failure_percent": 10, "tags": ["a", "b"]}
    for text in ("canaries", "50", "concurrency=5%", "tag="):
        with pytest.raises(SettingsError, match="tag=TAG"):
            parse_ring(text)
