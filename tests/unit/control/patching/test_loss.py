"""A patch after which its target no longer serves something keeps its outcome, and no summary hides the loss."""

from collections.abc import Iterator
from datetime import datetime
from unittest.mock import Mock

import msgspec
import pytest
from ansible_collections.nanny.ops.plugins.modules import order as order_module
from ansible_collections.nanny.ops.plugins.modules import rollout as rollout_module
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.patching import patch_view, patch_wait, rollout_view
from nanny_ops.control.db.database import Database
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.patch_report import ServiceChange
from tests.fakes.receiver import serve_hook
from tests.support import run_tasks
from tests.support.bare import bare
from tests.support.console_site import Reporter
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.schedules.site import DAY, ScheduledFleet

GONE = {"kind": "port", "name": "tcp/1883", "how": "gone", "lost": True, "text": "TCP port 1883 is closed"}
RENAMED = {"kind": "service", "name": "php7.4-fpm", "how": "replaced", "text": "php7.4-fpm was replaced by php8.2-fpm"}
LOST = "Lost since the patch: TCP port 1883 is closed."


@pytest.fixture
def site(database: Database, now: datetime) -> Iterator[Site]:
    with serve_hook() as hook:
        yield Site(database, now, hook)


def test_rollout_counts_a_lost_service_as_a_failure_and_omits_the_reboot(
    night: ScheduledFleet, capsys: pytest.CaptureFixture[str]
) -> None:
    night.machines["web1"].service_changes = [ServiceChange(**RENAMED)]
    night.machines["web2"].service_changes = [ServiceChange(**GONE)]
    key = night.start(policy={"mode": "apply"}, reboot="always", rings=[{"name": "all", "max_failures": 1}])
    night.run()
    rollout, targets = night.get(key), night.targets(key)
    assert (rollout.outcome, rollout.lost) == ("partial", 1)
    assert rollout.reason == "2 succeeded, 1 failed. Lost a service: web2."
    assert ["reboot" in target.orders for target in targets.values()] == [True, False, True]
    assert [target.lost for target in targets.values()] == ["", LOST, ""]
    rollout_view.show_targets(rollout, [targets["web2"]])
    assert "degraded by a failed service" in capsys.readouterr().out


def test_lost_service_is_a_failure_that_needs_attention_in_the_digest(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["failures", "digest"])
    night.machines["web1"].service_changes = [ServiceChange(**RENAMED)]
    night.machines["web2"].service_changes = [ServiceChange(**GONE)]
    night.add(policy={"mode": "apply"})
    night.run(DAY)
    patch, rollout, digest = site.queued()
    assert {item["severity"] for item in (patch, rollout, digest)} == {"failure"}
    assert patch["title"] == "web2 on pve1: updated, but a service failed"
    assert digest["title"] == 'Patch run "web" halted: 1 guest needs repair; 1 guest updated'
    assert "NEEDS ATTENTION\n- web2 (CT 101 on pve1): degraded by a failed service\n" in digest["body"]
    assert f"\n  Failure:    {GONE['text']}\n" in digest["body"]
    assert f"changed since the patch: {RENAMED['text']}" in digest["body"]
    assert digest["data"]["counts"] == {"succeeded": 1, "lost a service": 1}
    assert night.runs()[0].result == "halted, 1 degraded by a failed service"


def test_lost_service_is_shown_by_api_console_cli_and_collection(
    console: TestClient, fleet: TestClient, capsys: pytest.CaptureFixture[str]
) -> None:
    rollout, (task,) = run_tasks.start(fleet, bare({"policy": {"mode": "apply"}, "select": {"vmids": [100]}}))
    key = task["id"]
    Reporter(fleet).finish(key, "curl", report={"service_changes": [GONE, RENAMED]})
    order = fleet.get(f"/api/patches/{key}").json()
    assert (order["outcome"], order["lost"], order["report"]["service_changes"][0]) == ("ok", LOST, GONE)
    run_tasks.advance(fleet)
    (target,) = fleet.get(f"/api/rollouts/{rollout}/targets").json()["items"]
    assert (fleet.get(f"/api/rollouts/{rollout}").json()["lost"], target["lost"]) == (1, LOST)

    _, _, entry = console.get("/console").text.partition("web1: needs repair</a>")
    assert GONE["text"] in entry.partition("</li>")[0]
    assert "1 degraded" in console.get("/console/rollouts").text
    for path in (f"rollouts/{rollout}", "orders", f"orders/{key}"):
        assert "degraded by a failed service" in console.get(f"/console/{path}").text
    assert RENAMED["text"] in console.get(f"/console/orders/{key}").text

    ordered = msgspec.convert(order, PatchOperation)
    patch_view.show_order(ordered, as_json=False)
    shown = capsys.readouterr().out
    assert all(text in shown for text in (GONE["text"], RENAMED["text"], "degraded"))
    assert patch_wait.code_of(ordered) == 0
    assert [patch_wait.code_by_verdict(ordered.verdict, level) for level in ("", "degraded", "warning")] == [0, 18, 18]

    module, plane = Mock(params={"output": False, "wait_timeout": 1, "state": "started"}), Mock(clock=lambda: 0)
    plane.every.return_value = [{"name": "other", "agent_id": "far"}, {"name": "shop", "agent_id": order["agent_id"]}]
    plane.ask.side_effect = lambda kind, **_: fleet.get(f"/api/{kind}s/{rollout}").raise_for_status().json()
    order_module._to_result(module, plane, order, known=False)
    rollout_module._wait(module, plane, {"rollout": {"id": rollout}})
    assert [call.args[0] for call in module.warn.call_args_list] == [
        f"Failure after the patch: {GONE['text']}.",
        "Targets with a failed service after the patch: 1.",
        "Targets that need repair: web1.",
    ]
    of_order, of_rollout = (call.kwargs["msg"] for call in module.fail_json.call_args_list)
    assert of_order.endswith("The target shop needs attention; run 'nanny-ops status'.")
    assert GONE["text"] in of_rollout
