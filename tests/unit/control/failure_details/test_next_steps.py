"""The command that is advised after a failed patch installs no more than that patch would have."""

from typing import Any
from unittest.mock import Mock, patch

import pytest

from nanny_ops.control.failure_details import next_steps
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update


def advice(**request: Any) -> list[str]:
    order = Mock(vmid=101, request_as=lambda record: record(mode="apply", **request))
    own = FailureHistory(versions=VersionTable().blaming([("shop", "2")]))
    with patch.object(status_update, "guest_in_command", return_value="101"):
        found = next_steps._by_hand(Mock(), order, own, 3)
    return list(found.values("action"))


def test_the_limits_of_the_failed_patch_are_kept() -> None:
    command = "nanny-ops patch 101 --exclude nginx --exclude shop --security-only"
    (action,) = advice(security_only=True, exclude=["nginx"])
    assert action.startswith(f"run '{command}' to install the other updates")


@pytest.mark.parametrize("terms", [{"only": ["shop", "cart"]}, {"cves": ["CVE-2026-0001"]}, {"script_id": "own"}])
def test_a_selection_is_not_widened_to_all_updates(terms: dict[str, Any]) -> None:
    assert (len(advice()), advice(**terms)) == (1, [])


def test_advice_names_the_local_change_that_the_patch_has_overwritten(monkeypatch: pytest.MonkeyPatch) -> None:
    cautions = [
        {"code": "overwritten", "subject": "/lib/redis.service", "package": "redis-server"},
        {"code": "major_version", "subject": "Node.js 22", "package": "nodejs"},
    ]
    monkeypatch.setattr(patch_store, "report_of", lambda _tx, _order_id: {"cautions": cautions})
    note, _remedy = next_steps.overwritten(Mock(), Mock())
    assert "/lib/redis.service (of redis-server)" in note
    assert "nodejs" not in note
