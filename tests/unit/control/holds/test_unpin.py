"""Each way in which a pin ends without a patch, and each place that reports a pinned security update."""

from dataclasses import replace
from datetime import datetime
from functools import partial

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import delete
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet import guest_exclusion
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.patching import hold, order, patch, patch_result
from nanny_ops.cli.operator.support import short_id
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import hold_admin, pinning, unpin
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.notifications import event_text, message
from nanny_ops.control.orders import order_service
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.schedules import hold_list
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.patch_report import PIN_REMOVES, Caution, PatchReport
from nanny_ops.protocol.pins import PIN_FILE
from nanny_ops.protocol.report import as_text
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.unit.control.schedules.site import DAY

BOTH = ["cart=2", "libssl=2"]
FIX = "Security updates pinned on shop, and not confirmed as faulty: libssl 2"


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> PackagedFleet:
    """An update of cart breaks shop; libssl has an unrelated security update. Wiki has neither package."""
    database = fleet.app.state.control.database
    database.write_now(lambda tx: tx.connection.execute(delete(guests)))
    made = PackagedFleet(database, now, {"shop": ["libssl", "cart"], "wiki": ["vim"]}).without_downgrades()
    made.publish("libssl")
    made.publish("cart", breaks=("shop",))
    monkeypatch.setattr(fleet.app.state.control, "clock", lambda: made.now)
    for module in (hold, patch, guest_exclusion, short_id):
        monkeypatch.setattr(module, "connect", order.connect)
    return made


@pytest.fixture
def failed(sim: PackagedFleet) -> PackagedFleet:
    """A single patch of shop was rolled back, and both of its updates are pinned."""
    sim.order("shop")
    sim.run(0)  # the agents report
    assert sim.guests["shop"].pins == BOTH
    return sim


def said(line: str) -> str:
    return " ".join(CliRunner().invoke(app, line, catch_exceptions=False).output.split())


def pins_after_sweep(sim: PackagedFleet, name: str = "shop") -> list[str]:
    sim.run(0)  # the agents report
    sim.database.write_now(lambda tx: unpin.sweep(tx, sim.now))
    sim.run(600)
    return sim.guests[name].pins


def messages(sim: PackagedFleet, kind: str) -> str:
    def read(tx: Tx) -> list[event_text.Text]:
        records = [event.payload["record"] for event in event_store.after(tx, 0, 1000, fleet_events.subject(TEAM))]
        return [event_text.describe(tx, TEAM, record) for record in records if record["kind"] == kind]

    return " ".join(line for text in sim.database.read_now(read) for line in text.lines)


def test_after_a_rollback_only_the_pins_of_the_held_versions_stay(failed: PackagedFleet) -> None:
    assert pins_after_sweep(failed) == ["cart=2"]
    assert (pins_after_sweep(failed), failed.begun("unpin")) == (["cart=2"], ["shop"])
    assert messages(failed, "unpin.ended") == ""


def test_hold_remove_removes_the_pin_and_says_so(sim: PackagedFleet) -> None:
    sim.schedule()
    sim.run(6 * 3600)
    sim.run(0)
    assert "being removed from shop" in sim.call(hold_list.release, sim.suspects()["cart"].id).hint
    sim.run(600)
    assert sim.guests["shop"].pins == []


def test_hold_remove_for_one_guest_also_ends_the_pins_of_its_search(failed: PackagedFleet) -> None:
    assert "being removed from shop" in said("hold remove cart --guest shop")
    failed.run(600)
    assert failed.guests["shop"].pins == []


def test_guest_exclude_removes_the_pins_of_the_search_and_names_the_held_ones(failed: PackagedFleet) -> None:
    text = said("guest exclude shop")
    assert "without a hold: libssl=2. The obsolete pins are being removed from shop." in text
    assert "Held versions stay pinned: cart=2." in text
    failed.run(600)
    assert failed.guests["shop"].pins == ["cart=2"]
    said(text.partition("run: nanny-ops ")[2].partition(" No schedule")[0])
    failed.run(600)
    assert failed.guests["shop"].pins == []


@pytest.mark.parametrize("options", [{}, {"exclude": ["cart"]}])
def test_a_manual_patch_that_installs_nothing_moves_no_hold(sim: PackagedFleet, options: dict[str, list[str]]) -> None:
    shop = sim.guests["shop"]
    shop.names_suspects, shop.needs["libssl"] = False, "cart"
    sim.order("shop")
    before = sim.history("shop").versions
    assert before.held == [("cart", "2")]
    sim.order("shop", **options)
    assert (shop.has, sim.history("shop").versions) == ({"libssl": 1, "cart": 1}, before)
    sim.run(0)
    assert "Held versions stay pinned: cart=2." in said("guest exclude shop")
    sim.run(600)
    assert shop.pins == ["cart=2"]


def test_an_order_of_a_user_removes_the_pins_of_an_open_search(failed: PackagedFleet) -> None:
    said("task run unpin --guest shop")
    failed.run(600)
    assert failed.guests["shop"].pins == ["cart=2"]


def test_an_order_for_a_stopped_guest_is_refused_at_once(failed: PackagedFleet) -> None:
    failed.report("shop", status="stopped")
    with pytest.raises(Conflict, match="shop is stopped"):
        said("task run unpin --guest shop --watch")


def test_hold_remove_of_a_package_that_is_only_pinned_says_how_to_remove_the_pin(failed: PackagedFleet) -> None:
    with pytest.raises(NotFound, match=r"Still pinned on shop .*: libssl\. .*task run unpin --guest shop"):
        said("hold remove libssl")
    assert failed.guests["shop"].pins == BOTH


def test_pins_on_a_copy_without_a_search_or_hold_are_removed(sim: PackagedFleet) -> None:
    sim.guests["shop"].pins = ["libssl=2"]
    sim.check()
    assert pins_after_sweep(sim) == []


def test_a_waiting_removal_keeps_the_pins_of_a_later_failure(sim: PackagedFleet) -> None:
    sim.guests["shop"].pins = ["libssl=2"]
    sim.check()
    machine = sim.machines["shop"]
    sim.call(order_service.place, "patch", PatchRequest(agent_id=machine.node, vmid=machine.vmid, mode="apply"), "")
    sim.run(1)
    sim.database.write_now(
        lambda tx: unpin.remove_ended_pins(tx, TEAM, [TargetId("c", f"lxc:{machine.vmid}")], sim.now)
    )
    sim.run(1200)
    assert (sim.begun("unpin"), sim.guests["shop"].pins) == (["shop"], ["cart=2"])


@pytest.mark.parametrize("obstacle", ["is outdated", "not running", "does not allow the mode apply"])
def test_guest_exclude_says_why_pins_stay_and_how_to_remove_them(failed: PackagedFleet, obstacle: str) -> None:
    if obstacle == "is outdated":
        failed.use_outdated_agents()
    elif obstacle == "not running":
        failed.report("shop", status="stopped")
    else:
        policy = PolicyReport(file="policy.toml", modes=["dry-run"])
        agent = HostAgent("pve1", TEAM, "pve1")
        failed.database.write_now(partial(policies.ingest, agent=agent, report=policy, now=failed.now))
    text = said("guest exclude shop")
    assert all(part in text for part in ("libssl=2", "stay on shop", obstacle, f"delete {PIN_FILE}")), text
    assert "next patch" not in text
    assert (pins_after_sweep(failed), failed.begun("unpin")) == (BOTH, [])


def test_pins_of_a_stopped_guest_are_removed_after_its_start(failed: PackagedFleet) -> None:
    failed.report("shop", status="stopped")
    said("guest exclude shop")
    failed.report("shop", status="running")
    assert pins_after_sweep(failed) == ["cart=2"]


def test_a_removal_that_has_expired_is_repeated_after_a_pause(failed: PackagedFleet) -> None:
    said("guest exclude shop")
    failed.silent.add("pve1")
    failed.run(2 * 3600)
    failed.silent.clear()
    failed.run(600)
    assert pins_after_sweep(failed) == BOTH
    failed.run(unpin.RETRY_AFTER.total_seconds())
    assert pins_after_sweep(failed) == ["cart=2"]


@pytest.mark.parametrize(
    ("settled", "lasting", "is_due"),
    [(None, ["a=2"], True), (["a=2"], ["a=2"], False), (["a=2"], [], True), (None, ["a=2", "b=2"], False)],
)
def test_a_pin_that_the_node_keeps_for_a_held_version_causes_one_removal_at_most(
    settled: list[str] | None, lasting: list[str], is_due: bool
) -> None:
    assert pinning.Pins(["a=2", "b=2"], settled=settled).outlast(lasting) == is_due


def test_the_result_and_the_message_of_a_patch_name_a_pinned_security_update(
    failed: PackagedFleet, capsys: pytest.CaptureFixture[str]
) -> None:
    key = failed.jobs[-1].order.id
    with order.connect() as client:
        patch_result.show_task("shop", client.patch(key))
    assert FIX in " ".join(capsys.readouterr().out.split())
    assert FIX in said(f"patch show {key}")
    assert f"{FIX}. The next patch installs them. Optional:" in messages(failed, "patch.ended")
    assert "'nanny-ops task run unpin --guest shop --watch'" in messages(failed, "patch.ended")
    said("task run unpin --guest shop")
    failed.run(600)
    assert FIX not in said(f"patch show {key}")


def test_the_result_and_the_message_of_a_rollback_name_a_pinned_security_update(sim: PackagedFleet) -> None:
    sim.guests["shop"].broken_by.clear()
    sim.order("shop")
    sim.roll_back("shop")
    expected = f"{FIX}. The pin of a held update is removed with its hold: nanny-ops hold remove 'libssl 2'"
    assert expected in said(f"task show {sim.jobs[-1].order.id}")
    assert expected in messages(sim, "updates.undone")
    assert expected in messages(sim, "rollback.ended")
    assert pins_after_sweep(sim) == BOTH


@pytest.mark.parametrize("kind", ["patch.ended", "rollback.ended", "updates.undone"])
def test_a_combined_message_names_a_pinned_security_update(sim: PackagedFleet, kind: str) -> None:
    if kind != "patch.ended":
        sim.guests["shop"].broken_by.clear()
    sim.order("shop")
    if kind != "patch.ended":
        sim.roll_back("shop")

    def read(tx: Tx) -> list[message.Message]:
        events = event_store.after(tx, 0, 1000, fleet_events.subject(TEAM))
        found = [(event, event.payload["record"]) for event in events]
        return [message.of_event(tx, event, record, "") for event, record in found if record["kind"] == kind]

    (single,) = sim.database.read_now(read)
    body = message.combine([single, message.sample("mail", sim.now)]).body
    assert body.count(FIX) == 1
    assert single.body.splitlines()[0] in body


def test_each_run_report_names_a_pinned_security_update_of_an_excluded_guest(failed: PackagedFleet) -> None:
    failed.use_outdated_agents()
    said("guest exclude shop")
    failed.schedule()
    for _ in range(2):
        failed.run(7 * DAY)
        report = failed.last_report()
        for sections in (report.sections, report.summary):
            text = " ".join(as_text(sections, "").split())
            assert FIX in text
            assert f"delete {PIN_FILE}" in text


def test_status_and_the_run_report_warn_of_a_removal_until_the_next_patch(failed: PackagedFleet) -> None:
    place = TargetId("c", f"lxc:{failed.machines['shop'].vmid}")
    check = replace(failed.jobs[-1].order.request_as(PatchSpec), mode="dry-run")
    found = PatchReport(pins=BOTH, cautions=[Caution(code=PIN_REMOVES, subject="cart")])
    warning = "shop: 'apt-get dist-upgrade' would remove cart"
    failed.database.write_now(lambda tx: pinning.remember(tx, place, check, found))
    with order.connect() as client:
        assert warning in [item.title for item in client.overview().attention]
    failed.report("shop", status="stopped")  # the run does not patch it
    failed.schedule()
    failed.run(6 * 3600)
    assert warning in failed.morning_report()
    assert "To pin that update too, run 'nanny-ops patch shop'." in failed.morning_report()
    failed.report("shop", status="running")
    failed.order("shop")
    assert warning not in failed.morning_report()


@pytest.mark.parametrize("endangered", ["", "cart"])
def test_a_patch_without_updates_is_due_if_the_pins_would_cause_a_removal(
    failed: PackagedFleet, endangered: str
) -> None:
    place = TargetId("c", f"lxc:{failed.machines['shop'].vmid}")
    spec = replace(failed.jobs[-1].order.request_as(PatchSpec), pins=BOTH)
    failed.database.write_now(lambda tx: pinning.store(tx, place, pinning.Pins(BOTH, endangered=endangered)))
    status = failed.database.read_now(lambda tx: patch_status_store.find(tx, *place))
    assert pinning.are_due(status, spec) == bool(endangered)


def test_the_pin_of_a_security_update_that_is_confirmed_as_faulty_adds_no_item(sim: PackagedFleet) -> None:
    vars(sim.guests["shop"]).update(
        broken_by={("libssl", 2)}, irreversible=set(), has_saved_packages=True, names_suspects=False
    )
    sim.schedule()
    sim.run(6 * 3600)
    assert "Security updates pinned" not in sim.morning_report()
    assert pins_after_sweep(sim) == ["libssl=2"]


def test_an_excluded_guest_gets_the_pin_only_of_a_hold_that_names_it(sim: PackagedFleet) -> None:
    sim.check()
    said("guest exclude shop")
    assert "have an admin add it" in said("hold add cart --guest shop --reason Later")
    (named,) = sim.database.read_now(lambda tx: hold_store.active(tx, TEAM, sim.now))
    admin = replace(PERSON, roles={TEAM: "admin"})
    for request in (
        ExceptionRequest(package="libssl", reason="Later"),
        ExceptionRequest(package="cart", reason="Later", scope="guest", guest_id=named.object),
    ):
        sim.database.write_now(partial(hold_admin.add, person=admin, request=request, now=sim.now))
    pins_after_sweep(sim)
    assert (sim.guests["shop"].holds, sim.guests["wiki"].holds) == ({"cart": True}, {"libssl": True})
