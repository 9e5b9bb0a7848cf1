"""No removal takes a copy that is still needed, unless an admin names its guest or a reminder has announced it."""

import random
from collections.abc import Sequence
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from typing import Any

import pytest
from sqlalchemy import select, update

from nanny_ops.cli.operator.fleet import snapshot as snapshot_command
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import events
from nanny_ops.control.db.tables.proxmox import snapshots, storages
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.fleet.store import inventory_store, patch_status_store, snapshot_store, storage_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.notifications import rule
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.texts import state_change
from nanny_ops.control.orders import leases
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.pause import switch
from nanny_ops.control.snapshots import need, prune, snapshot_retention
from nanny_ops.errors import Conflict
from nanny_ops.protocol.kept_state import KeptState, method_of
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.pause import PauseRequest
from nanny_ops.protocol.prune import PruneRequest, Pruning
from nanny_ops.protocol.regression import ENDED, Regression
from nanny_ops.protocol.snapshot import SnapshotRow, backup_name
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.fleet.snapshot_site import OTHER_TEAM, Site
from tests.unit.control.snapshots.test_snapshot_retention import TERMS

pytestmark = [pytest.mark.safeguard, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
SNAPSHOT, STREAM, BACKUP = "nanny-kept-1", "nanny-kept-1-zfs", "nas:backup/vzdump-lxc-100.tar.zst"
DAMAGE = Damage(order_id="patch-1", text="nginx is down.")


class Guest(Site):
    """Guest 100, whose patch has taken the snapshot nanny-1."""

    def keeps(
        self, name: str = SNAPSHOT, before: Any = "rollback", others: Sequence[KeptState] = (), **more: Any
    ) -> None:
        base = "nanny-1" if name == STREAM else ""
        state = KeptState(name=name, method=method_of(name), before=before, made_at=stamp(self.now), base=base, **more)
        report = replace(self.report(name="nanny-1"), kept_states=[*others, state])
        patch = self.operation(self.patch(100, told=report))
        self.write(lambda tx: patch_store.add_report(tx, patch, asdict(report)))

    def has(self, **history: Any) -> None:
        status = self.write(lambda tx: patch_status_store.find(tx, "c1", "lxc:100"))
        status = status or PatchStatus("c1", "lxc:100", TEAM)
        self.write(lambda tx: failure_history.put(tx, status, failure_history.FailureHistory(**history)))

    def codes(self, *rows: snapshot_store.Snapshot) -> dict[str, str]:
        """Return the code of each need, by the id of its row."""
        return {key: one.code for key, one in self.write(lambda tx: need.why_needed(tx, rows, self.now)).items()}

    def fails(self, **more: Any) -> None:
        symptom = Regression(key="k", signal="service", subject="nginx.service", patch_id="patch-1")
        self.has(regressions=[KnownRegression(symptom=symptom, found_at=self.now, last_seen_at=self.now, **more)])

    def fills(self, storage: str, since: datetime | None) -> None:
        row = storage_store.Storage(
            storage, TEAM, "c1", "c1", "pve1", storage, "dir", "available", False, "", 95, 100, "a1", self.now, self.now
        )
        self.write(lambda tx: tx.connection.execute(storages.insert().prefix_with("OR IGNORE"), vars(row)))
        self.write(lambda tx: tx.connection.execute(update(storages).filter_by(id=storage).values(full_since=since)))
        self.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], body={"rootfs": "thin:vm-100-disk-0"}))

    def swept(self, **time: float) -> list[str]:
        """Return what the sweep would remove after some time; the orders are cancelled."""
        self.wait(**time)
        orders = self.write(lambda tx: prune.sweep(tx, self.now, is_delivered=rule.has_delivered_reminder))
        for order in orders:
            self.write(lambda tx, order=order: prune.lifecycle.move(tx, order, prune.Status.CANCELLED, self.now))
        return sorted(name for order in orders for name in prune.KIND.to_response(order).snapshots)

    def asks(self, **request: Any) -> Pruning:
        return self.write(
            lambda tx: prune.place(tx, PERSON, PruneRequest(**request), prune.Retention(1, 72), self.now)
        )[0]

    def reminders(self) -> list[dict[str, Any]]:
        query = select(events.c.payload).where(events.c.kind == "snapshot.expiring")
        return self.write(lambda tx: [payload["record"] for payload in tx.connection.scalars(query)])

    def shown(self, kind: str = "kept_state") -> SnapshotRow:
        rows = self.write(lambda tx: snapshot_store.page(tx, [TEAM], snapshot_store.Filter(kind=kind), 1, 0))[0]
        return self.write(lambda tx: need.to_responses(tx, rows, self.now))[0]

    def expiry(self, kind: str = "kept_state") -> str | None:
        """Return the expiry that the command prints."""
        return snapshot_command._row(self.shown(kind))["expires_at"]

    def starts(self, order_id: str) -> bool:
        agent, ack = HostAgent("a1", TEAM, "pve1"), Ack(state="running", claim="c")
        return self.write(lambda tx: leases.acknowledge(tx, agent, order_id, ack, self.now)).answer.proceed


@pytest.fixture
def guest(database: Database, now: datetime) -> Guest:
    return Guest(database, now)


def on_node(name: str) -> str:
    return backup_name(name) if name == BACKUP else name


@pytest.mark.parametrize(
    ("name", "more"),
    [(SNAPSHOT, {}), (STREAM, {}), (BACKUP, {}), (SNAPSHOT, {"before": "downgrade", "is_last_copy": True})],
)
def test_discarded_data_goes_three_days_after_the_reminder_of_its_ninetieth_day(
    guest: Guest, name: str, more: dict[str, Any]
) -> None:
    guest.keeps(name, **more)
    assert guest.swept(days=89) == ([] if name == STREAM else ["nanny-1"])
    assert (guest.reminders(), guest.expiry()) == ([], None)
    assert "snapshot prune --guest web1 --keep 0" in guest.shown().stays_because
    assert on_node(name) not in guest.swept(days=1) + guest.swept(minutes=1)
    assert guest.expiry() == stamp(guest.now + timedelta(days=3))
    assert on_node(name) not in guest.swept(days=3, seconds=-1)
    assert on_node(name) in guest.swept(seconds=1)
    (reminder,) = guest.reminders()
    assert (reminder["name"], rule.severity(reminder)) == ("web1", "warning")
    text = guest.write(lambda tx: state_change.describe(tx, reminder))
    assert (text.title, name in text.lines[0]) == ("web1 on pve1: discarded data will be deleted", True)


@pytest.mark.parametrize("seed", range(4))
def test_no_downtime_or_storage_level_shortens_the_notice(guest: Guest, seed: int) -> None:
    chance, sent_at, count = random.Random(seed), None, 0
    guest.keeps()
    for _ in range(60):
        guest.fills("thin", chance.choice([guest.now, guest.now, None]))
        if SNAPSHOT in guest.swept(hours=chance.choice([0.02, 2, 20, 71, 900])):
            break
        if len(guest.reminders()) > count:
            sent_at, count = guest.now, len(guest.reminders())
    else:
        pytest.fail("The state is never removed.")
    assert sent_at is not None
    assert guest.now - sent_at >= timedelta(days=3)


@pytest.mark.parametrize(("name", "storage", "other"), [(SNAPSHOT, "thin", "nas"), (BACKUP, "nas", "thin")])
def test_only_its_own_full_storage_brings_a_reminder_and_free_space_withdraws_it(
    guest: Guest, name: str, storage: str, other: str
) -> None:
    guest.keeps(name)
    guest.fills(other, guest.now)
    assert (guest.swept(hours=1), guest.reminders()) == ([], [])
    guest.fills(storage, guest.now)
    assert guest.swept(hours=1) + guest.swept(minutes=1) == []
    assert f"{storage} is nearly full" in guest.reminders()[0]["detail"]["reason"]
    guest.fills(storage, None)
    assert on_node(name) not in guest.swept(days=4)
    guest.fills(storage, guest.now)
    assert on_node(name) not in guest.swept(hours=1) + guest.swept(minutes=1)
    assert (on_node(name) in guest.swept(days=3), len(guest.reminders())) == (True, 2)


def test_the_notice_begins_only_when_the_mail_has_left(guest: Guest) -> None:
    mail = notification_store.Target("mail", TEAM, "mail", "apprise", "E-Mail", rules=["digest"], enabled=True)
    guest.write(lambda tx: notification_store.add(tx, mail))
    guest.keeps()
    assert SNAPSHOT not in guest.swept(days=90) + guest.swept(minutes=1) + guest.swept(days=5)
    reminder = guest.reminders()[0]
    assert guest.write(lambda tx: rule.wants(tx, mail, reminder))
    guest.write(lambda tx: notification_store.change(tx, mail, last_seq=10**6))
    guest.write(lambda tx: notification_store.enqueue(tx, "mail", [{"title": "reminder"}], guest.now))
    assert (SNAPSHOT in guest.swept(minutes=1), guest.expiry()) == (False, None)
    queued = guest.write(lambda tx: notification_store.pending(tx, "mail", 1))
    guest.write(lambda tx: notification_store.record_attempt(tx, queued, status="failed"))
    assert (SNAPSHOT in guest.swept(minutes=1), guest.expiry()) == (False, None)
    guest.write(lambda tx: notification_store.record_attempt(tx, queued, status="sent", sent_at=guest.now))
    assert SNAPSHOT not in guest.swept(minutes=1) + guest.swept(days=2)
    assert SNAPSHOT in guest.swept(days=1)


def test_the_expiry_that_an_earlier_release_stored_for_discarded_data_does_not_count(guest: Guest) -> None:
    guest.keeps()
    guest.write(lambda tx: tx.connection.execute(update(snapshots).values(expires_at=guest.now + timedelta(days=14))))
    assert (guest.swept(days=20), guest.expiry()) == (["nanny-1"], None)
    assert SNAPSHOT not in guest.swept(days=100) + guest.swept(minutes=1) + guest.swept(days=2)


def test_a_state_that_no_task_has_reported_counts_as_discarded_data(guest: Guest) -> None:
    guest.lists(100, "nanny-1", SNAPSHOT, maker=guest.patch(told=guest.report(name="nanny-1")))
    assert guest.swept(days=30) == ["nanny-1"]


@pytest.mark.parametrize("before", ["rollback", "downgrade"])
def test_a_guest_that_needs_repair_keeps_all_its_copies_without_a_reminder(guest: Guest, before: str) -> None:
    guest.keeps(before=before)
    guest.has(damage=DAMAGE)
    assert (guest.swept(days=200), guest.reminders()) == ([], [])
    assert (guest.expiry(), guest.expiry("snapshot")) == (None, None)
    assert (guest.asks().orders, {one.why for one in guest.asks().spared}) == ([], {"needs_repair"})
    guest.has()
    assert guest.swept(hours=1) == ["nanny-1", *[SNAPSHOT] * (before == "downgrade")]


@pytest.mark.parametrize("trouble", ["failure", "loss"])
def test_only_the_snapshots_from_before_an_open_failure_stay(guest: Guest, trouble: str) -> None:
    guest.patch(told=guest.report(name="nanny-1"))
    guest.patch(101, agent="a2", told=guest.report(name="nanny-far"))
    guest.fails() if trouble == "failure" else guest.has(has_failed=True, loss=DAMAGE, lost_at=guest.now)
    guest.wait(days=1)
    guest.patch(told=guest.report(name="nanny-2"))
    assert guest.swept(days=30) == ["nanny-2", "nanny-far"]
    agent = guest.write(lambda tx: agent_store.find(tx, "a1"))
    spec = guest.write(
        lambda tx: snapshot_retention.with_snapshot_limits(tx, PatchSpec(**TERMS), agent, 100, guest.now)
    )
    assert spec.needed_copies == ["nanny-1"]
    guest.fails(is_accepted=True)
    assert guest.swept(hours=1) == ["nanny-1"]


@pytest.mark.parametrize("name", [SNAPSHOT, STREAM, BACKUP])
def test_only_a_request_for_all_copies_of_a_named_guest_removes_its_kept_state(guest: Guest, name: str) -> None:
    guest.keeps(name)
    guest.has(damage=DAMAGE)
    guest.wait(days=4)
    assert [one.name for one in guest.asks(keep=0).spared] == ["nanny-1", name]
    by_age = guest.asks(guest_id="guest-100", dry=True)
    assert [order.snapshots for order in by_age.orders] == ([] if name == STREAM else [["nanny-1"]])
    assert name in [one.name for one in by_age.spared]
    answer = guest.asks(guest_id="guest-100", keep=0)
    assert (answer.orders[0].snapshots, answer.spared) == (["nanny-1", on_node(name)], [])
    assert guest.starts(answer.orders[0].id)


@pytest.mark.parametrize("change", ["failure", "pause"])
def test_a_waiting_removal_is_withdrawn_after_a_failure_or_a_pause(guest: Guest, change: str) -> None:
    guest.patch(told=guest.report(name="nanny-1"))
    guest.wait(days=4)
    (order,) = guest.write(lambda tx: prune.sweep(tx, guest.now))
    guest.fails() if change == "failure" else guest.write(
        lambda tx: switch.pause(tx, PERSON, PauseRequest(), guest.now)
    )
    assert (guest.starts(order.id), guest.operation(order.id).status) == (False, "cancelled")


def test_nothing_is_removed_during_a_pause_and_the_expiry_stays_true(guest: Guest) -> None:
    guest.patch(told=guest.report(name="nanny-1"))
    expires_at = guest.expiry("snapshot")
    guest.write(lambda tx: switch.pause(tx, PERSON, PauseRequest(), guest.now))
    assert guest.swept(days=4) == []
    assert (guest.expiry("snapshot"), need.PAUSED in guest.shown("snapshot").stays_because) == (expires_at, True)
    assert [one.why for one in guest.asks(guest_id="guest-100", keep=0, dry=True).spared] == ["paused"]
    with pytest.raises(Conflict) as refusal:
        guest.asks(guest_id="guest-100", keep=0)
    assert refusal.value.details["forbidden_by"] == "pause"
    guest.write(lambda tx: switch.resume(tx, PERSON, guest.now))
    assert (guest.swept(hours=1), guest.expiry("snapshot")) == (["nanny-1"], expires_at)


def test_the_state_of_a_destroyed_guest_gets_no_reminder(guest: Guest) -> None:
    guest.keeps()
    guest.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], gone_at=guest.now))
    assert (guest.swept(days=100), guest.reminders()) == ([], [])


def test_a_broken_guest_needs_only_its_own_copies_whichever_team_has_it(guest: Guest) -> None:
    guest.add_other_team()
    own, foreign = guest.copy("own"), guest.copy("foreign", state="foreign")
    others = guest.copy("neighbour", 101), guest.copy("twin", scope="c2")
    stranger = guest.copy("stranger", scope="c3", team_id=OTHER_TEAM)
    history = failure_history.FailureHistory(damage=DAMAGE)
    guest.write(lambda tx: failure_history.put(tx, PatchStatus("c3", "lxc:100", OTHER_TEAM), history))
    guest.has(damage=DAMAGE)
    assert guest.codes(*others, own, foreign, stranger) == {"own": "needs_repair", "stranger": "needs_repair"}
    for run in (guest.database.read_now, guest.write):
        found = run(
            lambda tx: [list(need.of_guest(tx, *one, guest.now)) for one in (("c1", 101), ("c2", 100), ("c1", 100))]
        )
        assert found == [[], [], ["own"]]


def test_after_a_loss_a_later_copy_stays_only_if_it_is_a_kept_state_or_its_task_is_gone(guest: Guest) -> None:
    guest.has(has_failed=True, loss=DAMAGE, lost_at=guest.now)
    guest.wait(days=1)
    later = guest.patch(status="running")
    rows = guest.copy("later", operation_id=later), guest.copy("orphan", operation_id="deleted")
    state = guest.copy("state", operation_id=later, kind="kept_state")
    assert guest.codes(*rows, state) == {"orphan": "needs_repair", "state": "needs_repair"}
    guest.has(has_failed=True, in_a_row=failure_history.MAX_FAILURES + 1)
    assert guest.codes(*rows) == {"later": "needs_repair", "orphan": "needs_repair"}


def test_any_open_failure_keeps_the_copies_from_before_it_and_that_of_its_patch(guest: Guest) -> None:
    symptom = Regression(key="k", signal="service", subject="nginx.service", patch_id="patch-1")
    failing = KnownRegression(symptom=symptom, found_at=guest.now, last_seen_at=guest.now)
    closed = [replace(failing, is_accepted=True), replace(failing, symptom=replace(symptom, state=ENDED))]
    earlier = replace(failing, symptom=replace(symptom, patch_id="other"), found_at=guest.now - timedelta(days=1))
    before = guest.copy("before")
    guest.wait(seconds=1)
    rows = before, guest.copy("of the patch", operation_id="patch-1"), guest.copy("after")
    guest.has(regressions=[*closed, earlier])
    assert guest.codes(*rows) == {}
    guest.has(regressions=[*closed, earlier, failing])
    assert guest.codes(*rows) == {"before": "open_failure", "of the patch": "open_failure"}


def test_a_stream_keeps_only_its_base_on_its_own_guest(guest: Guest) -> None:
    guest.keeps(STREAM)
    (base,) = guest.write(lambda tx: snapshot_store.of_guests(tx, "c1", [100]))
    alike = guest.copy("twin", name="nanny-1", scope="c2"), guest.copy("neighbour", 101, name="nanny-1")
    assert guest.codes(*alike, guest.copy("nanny-2"), base) == {base.id: "stream_base"}


def test_each_kept_state_of_a_task_has_its_own_need(guest: Guest) -> None:
    harmless = KeptState(name="nanny-kept-0", method="snapshot", before="downgrade", made_at=stamp(guest.now))
    guest.keeps(others=[harmless])
    rows = guest.write(lambda tx: snapshot_store.kept_states(tx, [TEAM]))
    alike = guest.copy("twin", name=harmless.name, kind="kept_state", scope="c2", operation_id="deleted")
    guest.wait(days=15)
    assert guest.codes(*rows, alike) == {
        row.id: "discarded" for row in (*rows, alike) if row.name == SNAPSHOT or row is alike
    }


def test_a_backup_outlasts_its_guest_and_so_does_the_copy_of_a_guest_that_is_only_unreported(guest: Guest) -> None:
    places = {"snapshot": (103, SNAPSHOT), "backup": (103, BACKUP), "unreported": (999, SNAPSHOT)}
    rows = [guest.copy(key, vmid, name=name, kind="kept_state") for key, (vmid, name) in places.items()]
    assert guest.codes(*rows) == {"backup": "discarded", "unreported": "discarded"}
    assert guest.write(lambda tx: need.why_needed(tx, rows, guest.now))["unreported"].limit == ""


def test_an_incomplete_state_is_given_up_only_after_its_own_removal_has_failed(guest: Guest) -> None:
    bind, past, future = f"{SNAPSHOT}-bind", guest.now, guest.now + timedelta(seconds=1)
    for name, expires_at, incomplete, is_needed in (
        (bind, past, bind, False),
        (bind, past, "nanny-2-bind", True),
        (bind, future, bind, True),
        (bind, None, bind, True),
        (SNAPSHOT, past, SNAPSHOT, True),
    ):
        listed = [{"name": one, "incomplete": one == incomplete} for one in ("nanny-2-bind", name)]
        guest.write(
            lambda tx, listed=listed: inventory_store.mark_guests(tx, ["guest-100"], body={"snapshots": listed})
        )
        row = guest.copy("state", name=name, kind="kept_state", expires_at=expires_at)
        assert bool(guest.codes(row)) is is_needed, (name, expires_at, incomplete)


def test_any_full_storage_of_the_guest_on_its_own_node_is_a_limit(guest: Guest) -> None:
    rows = [guest.copy(key, vmid, name=SNAPSHOT, kind="kept_state") for key, vmid in (("here", 100), ("far", 101))]
    guest.fills("roomy", None)
    guest.fills("thin", guest.now)
    disks = {"rootfs": "absent:vm-100-disk-0", "mp0": "roomy:vm-100-disk-1", "mp1": "thin:vm-100-disk-2"}
    guest.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100", "guest-101"], body=disks))
    needs = guest.write(lambda tx: need.why_needed(tx, rows, guest.now))
    assert {key: bool(one.limit) for key, one in needs.items()} == {"here": True, "far": False}


def test_a_removal_is_withdrawn_for_any_needed_copy_that_the_admin_has_not_given_up(guest: Guest) -> None:
    guest.patch()
    guest.patch()
    order = guest.operation(guest.asks(keep=0).orders[0].id)
    guest.fails()
    for given_up, is_withdrawn in (([0, 1], False), ([0], True)):
        names = [order.request["snapshots"][index]["name"] for index in given_up]
        changed = replace(order, request=order.request | {"given_up": names})
        assert bool(guest.write(lambda tx, one=changed: prune.KIND.divert(tx, one, guest.now))) is is_withdrawn
