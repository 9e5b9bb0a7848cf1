"""A script skips its restarts only if the guest will be rebooted, and the check after the reboot is enough."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.plan import HookScript, Plan
from nanny_ops.machine.procedure import restarts
from nanny_ops.machine.procedure.workflow import script_options
from nanny_ops.patch_scripts.assembled import assembled, scripts
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard

SERVICES = Probe(kind="services")
HOOK = HookScript(stage="post", script_id="smoke-test", script=b"", sha256="")


@pytest.mark.parametrize(
    ("plan", "job", "facts", "expected"),
    [
        ({}, {}, {}, ["--reboot=if-required"]),
        ({"reboot": "always"}, {}, {}, ["--reboot=always"]),
        ({"hooks": [replace(HOOK, stage="pre"), replace(HOOK, on_failure="ignore")]}, {}, {}, ["--reboot=if-required"]),
        ({"reboot": "never"}, {}, {}, []),
        ({"hooks": [HOOK]}, {}, {}, []),
        ({"probes": [SERVICES, Probe(kind="unit", unit="nginx.service")]}, {}, {}, []),
        ({}, {"script": b"#!/bin/sh\n# nanny-ops: restart-services\n"}, {}, []),
        ({}, {"argv": []}, {}, []),
        ({}, {}, {"state_before": "stopped"}, []),
        ({}, {}, {"baseline": None}, []),
    ],
)
def test_script_gets_the_reboot_rule_only_if_the_reboot_can_replace_the_restarts(
    tmp_path: Path, plan: dict[str, Any], job: dict[str, Any], facts: dict[str, Any], expected: list[str]
) -> None:
    context = Play(tmp_path, replace(Plan(reboot="if-required", probes=[SERVICES]), **plan)).context()
    context.journal.note(**{"baseline": {"order_id": "patch-1"}} | facts)
    shipped = replace(context.job, script=restarts.MARK, argv=["--restart-services"])
    assert script_options(replace(context, job=replace(shipped, **job))) == expected


@pytest.mark.parametrize("script", scripts())
def test_each_shipped_script_declares_the_option(script: str) -> None:
    assert restarts.MARK in assembled(script)
