"""Which updates of a repaired patch are shown as downgraded, as installed again, and as held."""

from types import SimpleNamespace

import msgspec
import pytest

from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.failure_details import downgrade_repair
from nanny_ops.control.failures import failure_history, searches
from nanny_ops.protocol.repair import DowngradedUpdate, Repair
from nanny_ops.protocol.verdict import TargetVerdict
from tests.unit.control.rollouts.stored_run import Orders
from tests.unit.protocol.test_downgrade import NOW, update

pytestmark = pytest.mark.safeguard
APP, TLS, DB = update("app=1=2"), update("tls=1=2", "lib=1=2"), update("db=1=2")


def repair(*sources: str, task_id: str = "undo", has_worked: bool = True) -> Repair:
    downgraded = [DowngradedUpdate(source=source, version="2", old_version="1") for source in sources]
    return Repair(task_id=task_id, has_worked=has_worked, downgraded=downgraded)


@pytest.mark.parametrize(
    ("task_id", "status", "has_worked", "left"),
    [
        ("undo", "completed", True, ["tls", "db"]),
        ("undo", "running", True, ["app", "tls", "db"]),
        ("undo", "completed", False, ["app", "tls", "db"]),
        ("other", "completed", True, ["app", "tls", "db"]),
    ],
)
def test_only_the_ended_bisection_of_a_successful_repair_installs_updates_again(
    monkeypatch: pytest.MonkeyPatch, task_id: str, status: str, has_worked: bool, left: list[str]
) -> None:
    result = msgspec.to_builtins(Progress(guilty=[DB], on_trial=[TLS]))
    Orders(monkeypatch, NOW).add(searches.id_after(task_id), kind="downgrade", status=status, result=result)
    verdict = TargetVerdict(level="success", repair=repair("app", "tls", "db", has_worked=has_worked))
    found = downgrade_repair.verdict_after_bisection(None, verdict).repair
    assert ([one.source for one in found.downgraded], found.reinstalled) == (left, 3 - len(left))


@pytest.mark.parametrize(("task_id", "held"), [("undo", ["lib", "db"]), ("patch", ["lib"])])
def test_a_version_is_held_after_a_repair_if_either_task_has_left_it_downgraded_and_nobody_released_it(
    monkeypatch: pytest.MonkeyPatch, task_id: str, held: list[str]
) -> None:
    orders = Orders(monkeypatch, NOW)
    patch = orders.add("patch", {"downgraded": [APP, TLS]})
    orders.add("undo", {"downgraded": [DB]})
    history = SimpleNamespace(held=[("app", "2"), ("tls", "3"), ("lib", "2"), ("db", "2")])
    monkeypatch.setattr(failure_history, "of_target", lambda *_: history)
    found = downgrade_repair.held_after_repair(None, patch, repair("tls", "db", task_id=task_id))
    assert found == [(name, "2") for name in held]
