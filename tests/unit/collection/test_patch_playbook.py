"""Playbook ``patch.yml`` holds back by the agent what it holds back without one."""

from typing import Any

import pytest
import yaml

from tests.support import careful
from tests.support.tree import ROOT
from tests.unit.collection.test_agent_role import evaluated


@pytest.mark.parametrize(
    ("given", "left"),
    [
        ({}, []),
        ({"patch_holds": [{"name": "linux", "reason": "no"}]}, ["linux"]),
        ({"patch_exclude": "a,b", "patch_holds": [{"name": "c"}]}, ["a", "b", "c"]),
        ({"patch_exclude": ["a"]}, ["a"]),
    ],
)
def test_playbook_passes_holds_and_exclusions_to_the_agent_order(given: dict[str, Any], left: list[str]) -> None:
    (play,) = yaml.safe_load((ROOT / "playbooks/patch.yml").read_text())
    order, known = play["tasks"][0]["block"][0], dict(given)
    for name in ("patch_out", "patch_held", "patch_left"):
        known[name] = evaluated(play["vars"][name], **known)
    assert known["patch_left"] == left
    assert "patch_left" in order["nanny.ops.order"]["exclude"]


@pytest.mark.parametrize(
    ("given", "vmid", "expected"),
    [
        ({}, 101, set()),
        ({"patch_protect": "require-snapshot"}, 101, {"protect"}),
        ({"patch_careful": "true"}, 101, {"protect", "backup_storage", "probes", "restart_services"}),
        ({"patch_careful": True}, None, {"probes", "restart_services"}),
    ],
)
def test_patch_careful_gives_the_order_the_careful_defaults(
    given: dict[str, Any], vmid: int | None, expected: set[str]
) -> None:
    (play,) = yaml.safe_load((ROOT / "playbooks/patch.yml").read_text())
    order, known = play["tasks"][0]["block"][0], given | {"patch_target": {"vmid": vmid}, "omit": "omitted"}
    known["patch_protects"] = evaluated(order["vars"]["patch_protects"], **known)
    sent = {name: evaluated(order["nanny.ops.order"][name], **known) for name in careful.POLICY if name != "mode"}
    wanted = careful.POLICY | {"protect": given.get("patch_protect", careful.POLICY["protect"])}
    assert {name: value for name, value in sent.items() if value != "omitted"} == {key: wanted[key] for key in expected}
