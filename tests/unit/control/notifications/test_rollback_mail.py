"""The e-mail and the report about a rollback state only what is true."""

from dataclasses import replace

import pytest
from sqlalchemy import text

from nanny_ops.control.db.database import Tx
from nanny_ops.control.investigations import trigger
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.order import OrderResult
from nanny_ops.protocol.patch import ResultMetadata
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import Job
from tests.unit.control.notifications.conftest import Site

WAY_OUT = "Fix the error. Then run 'pct unlock 100', 'pct rollback 100 nanny-1' and 'pct start 100'."
REASON = f"The rollback to nanny-1 failed: out of space. {WAY_OUT} The task's log: full"


class RefusingStorage(PackagedFleet):
    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        if found.outcome != "rolled_back":
            return found
        report = replace(found.report, end="", rolled_back=False, way_out=WAY_OUT)
        return replace(found, outcome="rollback_failed", reason=REASON, report=report)


def make(site: Site, kind: type[PackagedFleet] = PackagedFleet) -> PackagedFleet:
    site.add(rules=["digest", "failures"])
    site.change(type="apprise", awaits_report=False)
    return kind(site.database, site.now, {"shop": ["libssl3", "cart"]})


def start(fleet: PackagedFleet) -> None:
    fleet.publish("libssl3")
    fleet.publish("cart", breaks=("shop",))
    fleet.start(select={"names": ["shop"]}, after_failure="continue")


def last(site: Site, fleet: PackagedFleet, kind: str) -> dict[str, str]:
    site.now = fleet.now
    return [one for one in site.queued() if one["type"] == kind and one["severity"] != "success"][-1]


def value(body: str, label: str) -> str:
    """Return the lines of a field as one text."""
    lines = body.partition(f"{label}:")[2].splitlines()
    width = next((number for number, line in enumerate(lines[1:], 1) if line[:6].strip()), len(lines))
    return " ".join(" ".join(lines[:width]).split())


def test_the_mail_does_not_leave_to_the_next_run_what_this_run_installs(site: Site) -> None:
    fleet = make(site)
    start(fleet)
    for _ in range(60):
        fleet.run(10)
        if fleet.guests["shop"].rollbacks:
            break
    planned = value(last(site, fleet, "patch.ended")["body"], "Planned")
    fleet.run(600)
    assert fleet.pending() == {"shop": ["cart"]}
    assert planned.startswith("this run or the next one installs the other updates")


def test_a_replaced_version_is_not_listed_as_held(site: Site) -> None:
    fleet = make(site).without_downgrades()
    for _ in range(2):
        start(fleet)
        fleet.run(600)
    for kind in ("patch.ended", "digest"):
        body = last(site, fleet, kind)["body"]
        assert value(body, "Held") == "cart 3, until a newer version is available"
        assert value(body, "Planned").startswith("the next run installs")


@pytest.mark.parametrize("by_hand", [False, True])
def test_no_next_run_is_promised_after_a_run_by_hand(site: Site, by_hand: bool) -> None:
    fleet = make(site).without_downgrades()
    fleet.publish("libssl3")
    fleet.publish("cart", breaks=("shop",))
    fleet.start(select={"names": ["shop"]}, after_failure="continue", by_hand=by_hand)
    fleet.run(600)

    def shown(tx: Tx) -> str:
        key = tx.connection.scalar(text("SELECT id FROM operations WHERE outcome = 'rolled_back'"))
        return str(order_kind.find("patch").to_detail(tx, order_store.find(tx, key), fleet.now))

    said = site.database.read_now(shown)
    assert ("the next run installs" in said, "--exclude cart" in said) == (not by_hand, by_hand)


def test_a_failed_rollback_claims_no_data_loss_and_has_its_commands_as_an_action(site: Site) -> None:
    fleet = make(site, RefusingStorage).without_downgrades()
    start(fleet)
    fleet.run(600)
    report = last(site, fleet, "digest")
    assert "rollback failed on 1 guest" in report["title"]
    assert "The rollback failed on shop, and may have discarded recent changes. To repair: shop." in report["body"]
    for body in (report["body"], last(site, fleet, "patch.ended")["body"]):
        assert "rollback discarded recent" not in body
        assert "out of space" in value(body, "Failure")
        assert (body.count("pct unlock"), "'pct unlock 100'" in value(body, "Action")) == (1, True)


@pytest.fixture
def broken(site: Site) -> PackagedFleet:
    fleet = make(site).without_downgrades()
    fleet.publish("cart", breaks=("shop",))
    fleet.order("shop", rollback="never")
    return fleet


def test_a_failed_rollback_by_hand_has_its_commands_as_an_action(
    site: Site, broken: PackagedFleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    end, failed = order_service.end, OrderResult(outcome="rollback_failed", reason=REASON, way_out=WAY_OUT, claim="c")
    monkeypatch.setattr(order_service, "end", lambda tx, agent, key, _result, now: end(tx, agent, key, failed, now))
    broken.roll_back("shop")
    body = last(site, broken, "rollback.ended")["body"]
    assert "out of space" in value(body, "Failure")
    assert (body.count("pct unlock"), "'pct unlock 100'" in value(body, "Action")) == (1, True)


def test_a_guest_that_an_admin_has_rolled_back_is_not_investigated(site: Site, broken: PackagedFleet) -> None:
    def due() -> int:
        return len(site.database.read_now(lambda tx: list(trigger.after_patches(tx, began))))

    began = site.now
    assert due() == 1
    broken.roll_back("shop")
    assert due() == 0
