"""What ``nanny-ops agent show`` says of a policy, and of a node that rests."""

from dataclasses import asdict

from nanny_ops.cli.operator.agents.agent import allowed, describe_pause
from nanny_ops.protocol.agents.policy import PolicyReport


def test_policy_summary_lists_only_restrictions() -> None:
    assert allowed(None) == []
    told = asdict(PolicyReport(modes=["dry-run"], targets=[], signatures="offline", threshold=2))
    words = ["file: none", "only modes: dry-run", "only targets: none", "own scripts: everywhere"]
    words.append("signatures: offline, 2 needed")
    assert allowed(told) == words
    assert "rehearsals: allowed" in allowed(asdict(PolicyReport(rehearsals=True)))
    many = asdict(PolicyReport(commands=[f"c{number}" for number in range(150)]))
    assert allowed(many)[1].endswith("c18, c19 and 130 more (--json lists all)")


def test_pause_description_has_its_end_cause_and_resume_command() -> None:
    resting = {"failures": 3, "reason": "disk_full: /var", "until": "2026-01-31T02:15:00Z", "trial": False}
    said = describe_pause({"hostname": "pve1", "resting": resting})
    assert said.startswith("until 2026-01-31 02:15")
    assert "after 3 failures in a row, the last disk_full: /var" in said
    assert said.endswith("'nanny-ops agent resume pve1' ends that")
    assert "trial task" in describe_pause({"hostname": "pve1", "resting": {**resting, "trial": True}})
    assert describe_pause({"hostname": "pve1", "resting": None}) == ""
