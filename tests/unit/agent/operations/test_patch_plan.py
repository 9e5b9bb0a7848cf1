"""From an order's options to a plan: hooks by the rules of scripts, and nothing for a plain dry run."""

import asyncio
from pathlib import Path
from typing import Any

import msgspec
import pytest

from nanny_ops.agent.operations.patch import plan_of
from nanny_ops.agent.order import Refused
from nanny_ops.agent.script import Scripts
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PatchRecord
from tests.fakes.control_plane import SCRIPT, FakeControlPlane, make_context, patch_record
from tests.fakes.machine_client import FakeMachineClient
from tests.fakes.policies import with_own_scripts

HOOK = {"stage": "pre", "script_id": "h", "script_url": "/api/patches/h/script", "args": ["a b"], "timeout_seconds": 9}


def plan(tmp_path: Path, *, signed: bool = False, policy: Policy | None = None, **values: Any) -> Plan | None:
    async def go() -> Plan | None:
        context = make_context(FakeControlPlane(), FakeMachineClient(tmp_path), policy=policy or with_own_scripts())
        record = msgspec.convert(patch_record(**values), PatchRecord)
        scripts = Scripts(context.client, context.trust, context.policy)
        try:
            return await plan_of(record, scripts, target="host", signed=signed)
        finally:
            await context.client.close()

    return asyncio.run(go())


def test_plain_dry_run_has_no_plan_and_apply_has_one(tmp_path: Path) -> None:
    assert plan(tmp_path) is None
    assert plan(tmp_path, mode="apply") == Plan()
    started = plan(tmp_path, start_stopped=True, protect="require-snapshot", hooks=[HOOK], bake_seconds=5)
    assert started == Plan(start_stopped=True)


def test_plan_carries_the_order_options_and_hooks(tmp_path: Path) -> None:
    found = plan(
        tmp_path,
        mode="apply",
        protect="require-backup",
        backup_storage="store",
        bake_seconds=30,
        hooks=[HOOK],
        probes=[{"kind": "load", "most": 2}],
    )
    assert found is not None
    assert (found.protect, found.backup_storage, found.bake_seconds) == ("require-backup", "store", 30)
    (hook,) = found.hooks
    assert (hook.script, hook.argv, hook.timeout_seconds, hook.on_failure) == (SCRIPT, ["a b"], 9, "must-succeed")
    assert repr(found.probes[0].most) == "2.0"


def test_a_hook_is_judged_like_a_script_and_a_command_needs_a_signature(tmp_path: Path) -> None:
    with pytest.raises(Refused) as caught:
        plan(tmp_path, policy=with_own_scripts(scripts=frozenset()), mode="apply", hooks=[HOOK])
    assert caught.value.finding.outcome is Outcome.REFUSED
    probes = [{"kind": "command", "argv": ["true"]}]
    assert plan(tmp_path, mode="apply", probes=probes) is not None
    with pytest.raises(Refused):
        plan(tmp_path, signed=True, mode="apply", probes=probes)


@pytest.mark.safeguard
def test_plan_carries_all_that_forbids_a_rollback_or_a_removal(tmp_path: Path) -> None:
    limits = {"needed_copies": ["nanny-1", "nanny-2"], "served_storages": ["a", "b"], "was_rolled_back": True}
    found = plan(tmp_path, mode="apply", rollback="never", snapshot_keep=9, snapshot_max_age_hours=500, **limits)
    assert found == Plan(rollback="never", keep_snapshots=9, keep_snapshot_hours=500, **limits)
