"""The collection's patch does not reboot a target whose script has found its next boot unsafe."""

import json
from types import SimpleNamespace

import pytest
from ansible_collections.nanny.ops.plugins.action.patch import ActionModule

OPTIONS = {"reboot": "if-required", "mode": "apply", "reboot_timeout_seconds": 1}


@pytest.mark.parametrize(("code", "outcome"), [("next_boot", "not_rebooted"), ("old_kernels", "ok")])
def test_only_a_warning_about_the_next_boot_prevents_the_reboot(code: str, outcome: str) -> None:
    warning = json.dumps({"kind": "warning", "code": code, "text": "It lacks r8125."})
    ended = SimpleNamespace(stdout=f"nanny-note {warning}\n[]\n".encode())
    operation = {"outcome": "ok", "report": {"reboot_required": True}}
    run = SimpleNamespace(restart=lambda _limit, _clock: True)
    has_rebooted = ActionModule._restart(None, run, OPTIONS, operation, ended)
    assert has_rebooted is (outcome == "ok")
    assert operation["outcome"] == outcome
