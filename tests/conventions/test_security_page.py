"""The root helper allows and refuses what SECURITY.md says about a script that the control plane has signed."""

from pathlib import Path

import pytest

from nanny_ops.cli.node.join.allowance import DEFAULT, RULES
from tests.support.tree import ROOT
from tests.unit.helper.test_authorizer import JOB, KEYS, make_as_written, refused

POLICY = (ROOT / "SECURITY.md").read_text().partition("```toml\n")[2].partition("\n```")[0]
TRUSTED = [f"{KEYS[0]} control-plane"]


def test_the_page_shows_the_default_policy_in_its_strict_form() -> None:
    assert f"{RULES[DEFAULT]}\nown_scripts = []" == POLICY


def test_with_that_policy_the_helper_refuses_a_script_that_declares_a_dry_run(tmp_path: Path) -> None:
    assert "only the scripts that came with the agent" in refused(make_as_written(tmp_path, POLICY, TRUSTED), JOB)[1]


@pytest.mark.parametrize("policy", [RULES[DEFAULT], RULES["report"], None], ids=["default", "report", "none"])
def test_without_the_key_that_script_is_refused_too(tmp_path: Path, policy: str | None) -> None:
    assert "only the scripts that came with the agent" in refused(make_as_written(tmp_path, policy, TRUSTED), JOB)[1]
