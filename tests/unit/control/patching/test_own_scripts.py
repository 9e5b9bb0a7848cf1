"""A node that allows no own scripts is ordered the version that it has, and other scripts are refused at once."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.orders.order_kind import record_of
from nanny_ops.control.schedules import offline_schedule
from nanny_ops.control.scripts import scripts
from nanny_ops.control.scripts.signing import load_signer
from nanny_ops.control.scripts.store import script_store
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.patch import ScriptUpload
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.unit.control.forecasts.test_forecast import planned, tell
from tests.unit.control.schedules.site import ScheduledFleet

OLDER = {"apt": "1" * 64}
OLDER_ID = f"apt-{'1' * 16}"


def ordered(night: ScheduledFleet) -> tuple[str, str]:
    night.add()
    night.run(4 * 3600)
    record = next(record_of(job.order) for job in night.jobs if job.order.agent_id == "pve1")
    return record["script_id"], record["shipped_script"]


@pytest.mark.parametrize("is_stored", [True, False])
def test_the_order_names_the_version_of_the_agent(night: ScheduledFleet, is_stored: bool) -> None:
    present = night.database.read_now(lambda tx: scripts.for_families(tx, ["debian"]))
    if is_stored:
        night.database.write_now(lambda tx: script_store.add(tx, replace(present, id=OLDER_ID, sha256=OLDER["apt"])))
    tell(night, own_scripts=[], shipped_scripts=OLDER)
    assert ordered(night) == (OLDER_ID, "apt")


def test_where_own_scripts_are_allowed_the_order_names_the_newest(night: ScheduledFleet) -> None:
    present = night.database.read_now(lambda tx: scripts.for_families(tx, ["debian"]))
    tell(night, own_scripts=["guests"], shipped_scripts=OLDER)
    assert ordered(night) == (present.id, "")


def test_an_offline_schedule_needs_no_copy_of_that_version(night: ScheduledFleet, tmp_path: Path) -> None:
    tell(night, own_scripts=[], shipped_scripts=OLDER)
    night.add(offline=True, select={}, all=True)
    agent, signer = HostAgent("pve1", TEAM, "pve1"), load_signer(tmp_path)
    signed = night.database.write_now(lambda tx: offline_schedule.issue(tx, agent, signer, night.now))
    held = json.loads(signed.document)
    assert ({order["script_id"] for order in held["occurrences"][0]["orders"]}, held["scripts"]) == ({OLDER_ID}, {})


def test_the_plan_names_the_command_for_scripts_hooks_and_command_probes(night: ScheduledFleet) -> None:
    upload = ScriptUpload(name="apt", content="#!/bin/sh\n")  # the name of a shipped script does not make it one
    own, _ = night.database.write_now(lambda tx: scripts.add(tx, PERSON, upload, night.now))
    tell(night, own_scripts=["host"], shipped_scripts=OLDER)
    for what, terms in (
        ("the script apt", {"script_id": own.id}),
        ("hooks", {"hooks": [{"stage": "pre", "script_id": own.id}]}),
        ("command probes", {"probes": [{"kind": "command", "argv": ["true"]}]}),
    ):
        with pytest.raises(ValidationFailed) as refused:
            planned(night, policy={"mode": "apply", **terms})
        reason = refused.value.message
        assert f"The local policy of pve1 does not allow {what}:" in reason
        assert "'nanny-agent allow own-scripts'" in reason
