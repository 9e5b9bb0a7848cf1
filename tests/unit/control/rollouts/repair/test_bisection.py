"""An open search holds back the patches that might install its suspects, and ends with the window."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.downgrades import kind as downgrade_kind
from nanny_ops.control.failures import searches
from nanny_ops.control.rollouts.repair import bisection
from nanny_ops.control.rollouts.store import rollout_store
from tests.unit.control.rollouts.stored_run import Orders, having, target

pytestmark = pytest.mark.safeguard
HOUR = timedelta(hours=1)


def suspecting(name: str) -> dict[str, Any]:
    update = {"source": name, "packages": [{"name": name, "old_version": "1", "version": "2"}]}
    return {"search": {"candidates": [update]}}


@pytest.mark.parametrize(
    ("planned", "step", "mode", "awaited"),
    [
        (["vim", "app"], "patch", "apply", "shop"),
        (["tls"], "patch", "apply", "wiki"),
        (None, "patch", "apply", "shop"),
        (["vim"], "patch", "apply", ""),
        (["zsh"], "patch", "apply", ""),
        ([], "patch", "apply", ""),
        (["app"], "reboot", "apply", ""),
        (["app"], "patch", "dry-run", ""),
    ],
)
def test_a_patch_waits_if_it_may_install_a_suspect_of_any_open_search(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, planned: list[str] | None, step: str, mode: str, awaited: str
) -> None:
    searched = {"mail": ("zsh", "completed"), "shop": ("app", "running"), "wiki": ("tls", "running")}
    for name, (package, status) in searched.items():
        orders.add(name, kind="downgrade", status=status, result=suspecting(package))
    running = [target(name="idle"), *(having(target(name=name), bisection=name) for name in searched)]
    monkeypatch.setattr(rollout_store, "in_state", lambda *_: running)
    packages = None if planned is None else [{"name": name} for name in planned]
    monkeypatch.setattr(rollout_store, "plan_of", lambda *_: {"packages": packages})
    reason = bisection.wait_reason(orders.run(policy={"mode": mode}), target(step=step))
    assert (bool(reason), awaited in reason) == (bool(awaited), True)


@pytest.mark.parametrize(
    ("progress", "hours_left", "task", "search", "is_awaited", "stops"),
    [
        ({}, 1, {}, {}, True, False),
        ({}, 0, {}, {}, True, True),
        ({}, 0, {}, {"result": {"is_cancelled": True}}, True, False),
        ({}, 0, {}, {"status": "completed"}, False, False),
        ({}, 0, {"status": "running"}, {}, False, False),
        ({}, 0, {"request": {"mode": "dry-run"}}, {}, False, False),
        ({}, 0, {"id": "p1"}, {}, False, False),
        ({"state": "aborting"}, 1, {}, {}, True, True),
        ({"state": "aborting", "reason_code": "failures"}, 1, {}, {}, True, False),
        ({"state": "halted"}, 1, {}, {}, True, False),
    ],
)
def test_a_search_is_awaited_and_stopped_only_by_a_person_or_the_end_of_the_window(
    orders: Orders,
    monkeypatch: pytest.MonkeyPatch,
    progress: dict[str, str],
    hours_left: int,
    task: dict[str, Any],
    search: dict[str, Any],
    is_awaited: bool,
    stops: bool,
) -> None:
    stopped: list[str] = []
    monkeypatch.setattr(type(downgrade_kind.KIND), "stop", lambda _kind, _tx, order, _now: stopped.append(order.id))
    key, run = orders.add(searches.id_after("p0"), **{"status": "running"} | search).id, orders.run()
    vars(run.progress).update(progress, until=run.now + hours_left * HOUR)
    assert bisection.is_awaited(run, having(target(), bisection=key), orders.add("p0", **task)) is is_awaited
    assert stopped == ([key] if stops else [])
