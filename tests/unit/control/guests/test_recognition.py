"""All that is said and known of a guest follows that guest through the reports of agents, and reaches no other."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.control.accounts.store import audit_store, team_store
from nanny_ops.control.activity import order_history
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import left_alone, selection
from nanny_ops.control.fleet.store import inventory_store, patch_status_store, selection_store, snapshot_store
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.guests import succession
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.losses import copies, originals
from nanny_ops.control.notifications import event_text, rule
from nanny_ops.control.orders import relocation
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.exclusion import ExclusionRequest
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.window import WindowRequest
from tests.fakes.simulated_fleet import PERSON
from tests.unit.control.fleet.site import Site

pytestmark = pytest.mark.safeguard

TEAM = team_store.DEFAULT
EVERYTHING = {"excluded", "held", "unticked", "chosen"}


class Home(Site):
    """A cluster with an admin."""

    def put(self, vmid, name, mac, task="", node="", **more):
        tasks = {"last_tasks": {f"{task}_at": int(self.now.timestamp()) + 1}} if task else {}
        card = f"name=eth0,hwaddr=BC:24:11:00:00:{mac:02}"
        self.add(vmid, node or self.nodes[0], extra={"name": name, "net0": card, **tasks, **more})

    def destroy(self, vmid, *, is_seen=True):
        del self.guests[vmid]
        if is_seen:
            self.all_say()

    def guest(self, vmid):
        found = self.database.read_now(lambda tx: selection_store.all_guests(tx, [TEAM]))
        (guest,) = [one for one in found if one.vmid == vmid and one.node in self.nodes]
        return guest

    def schedule(self, name, hour, **terms):
        def create(tx):
            window = WindowRequest(name=name, cron=f"0 {hour} 1 7 *", duration_seconds=1800)
            window_service.create(tx, PERSON, window, self.now)
            request = ScheduleRequest(name=name, window=name, policy=PatchTerms(mode="apply"), **terms)
            schedule_service.create(tx, PERSON, request, self.now)

        self.database.write_now(create)

    def say_everything(self, vmid):
        key = self.guest(vmid).id
        hold = hold_store.HeldPackage("exception-1", TEAM, "guest", key, "nginx", "old API", PERSON.id, self.now)
        self.database.write_now(lambda tx: guest_exclusion.exclude(tx, PERSON, key, ExclusionRequest(), self.now))
        self.database.write_now(lambda tx: hold_store.add(tx, hold))
        self.schedule("others", 1, all=True, exclude=Select(vmids=[vmid]))
        self.schedule("own", 2, select=Select(vmids=[vmid]))

    def remove_schedule(self, name):
        """Remove a schedule, and return the function that undoes that."""

        def remove(tx):
            original = originals.Schedule.read(tx, schedule_service.visible(tx, PERSON, name).id)
            schedule_service.remove(tx, PERSON, name, self.now)
            return copies.keep(tx, original, self.now)

        key = self.database.write_now(remove)
        return lambda: self.database.write_now(lambda tx: copies.restore(tx, PERSON, key, self.now))

    def definition(self, name):
        return self.database.read_now(lambda tx: schedule_store.find(tx, name, [TEAM]))[0].definition

    def takes(self, name, vmid):
        terms = self.definition(name)
        chosen = self.database.read_now(
            lambda tx: selection.choose(tx, TEAM, terms.select, terms.exclude, start_stopped=True)
        )
        return self.guest(vmid).id in {target.guest.id for target in chosen.targets}

    def word_on(self, vmid):
        guest = self.guest(vmid)
        holds = self.database.read_now(lambda tx: hold_store.active(tx, TEAM, self.now))
        facts = {
            "excluded": left_alone.exclusion_of(guest, self.now),
            "held": any(hold.object == guest.id for hold in holds),
            "unticked": not self.takes("others", vmid),
            "chosen": self.takes("own", vmid),
        }
        return {name for name, is_so in facts.items() if is_so}

    def notices(self):
        events = self.database.read_now(lambda tx: event_store.after(tx, 0, 1000))
        return [event.payload["record"] for event in events if event.kind == "guest.notice"]

    def audited(self):
        rows = self.database.read_now(lambda tx: audit_store.after(tx, audit_store.Filter(teams=[TEAM]), 0))
        return sorted(row.action for row in rows if "carried_to" in row.detail)

    def verdicts(self):
        return [record["detail"]["verdict"] for record in self.notices()]


@pytest.fixture
def home(database, now):
    made = Home(database, now, ["pve1", "pve2"])
    made.put(101, "web", 1)
    made.put(104, "db", 4)
    made.all_say()
    made.say_everything(104)
    return made


@pytest.mark.parametrize("is_seen", [True, False])
@pytest.mark.parametrize(("vmid", "mac", "task"), [(104, 4, ""), (114, 4, ""), (114, 9, "restored")])
def test_restored_guest_keeps_its_record_and_the_word(home, is_seen, vmid, mac, task):
    key = home.guest(104).id
    home.destroy(104, is_seen=is_seen)
    home.put(vmid, "db", mac, task)
    home.all_say()
    assert home.guest(vmid).id == key
    assert home.word_on(vmid) == EVERYTHING
    assert home.word_on(101) == set()
    assert home.definition("own").select == Select(vmids=[vmid])


@pytest.mark.parametrize("is_seen", [True, False])
@pytest.mark.parametrize("node", ["pve1", "pve2"])
def test_successor_starts_empty_and_the_word_waits_for_its_guest(home, is_seen, node):
    key = home.guest(104).id
    home.destroy(104, is_seen=is_seen)
    home.put(104, "blog", 5, node=node)
    home.says("pve1", home.report("pve1", usage=[], at=(home.now + timedelta(minutes=1)).isoformat()))
    home.says("pve2")
    assert home.guest(104).id != key
    assert home.word_on(104) == set()
    assert home.word_on(101) == set()
    assert home.verdicts()[-1] == "new"
    home.put(105, "db", 4)
    home.all_say()
    assert home.guest(105).id == key
    assert home.word_on(105) == EVERYTHING
    assert home.word_on(104) == set()


def test_restore_is_no_copy_while_the_successor_on_another_node_is_unreported(home):
    key = home.guest(104).id
    home.put(104, "blog", 5, node="pve2")
    home.put(110, "db", 9, "restored")
    home.all_say()
    assert home.guest(110).id == key
    assert home.word_on(104) == set()


@pytest.mark.parametrize(("minutes", "has_history"), [(0, True), (15, False)])
def test_restore_gets_its_history_though_its_new_node_reports_first(home, minutes, has_history):
    scope = home.guest(104).scope
    status = patch_status_store.PatchStatus(scope, "lxc:104", TEAM, home.now, trouble="broken")
    home.database.write_now(lambda tx: patch_status_store.put(tx, status))
    home.destroy(104, is_seen=False)
    home.put(110, "db", 9, "restored", node="pve2")
    home.says("pve2", cluster=False)
    home.now += timedelta(minutes=minutes)
    home.says("pve1")
    assert home.word_on(110) == EVERYTHING
    assert bool(home.database.read_now(lambda tx: patch_status_store.find(tx, scope, "lxc:110"))) == has_history


def test_guests_that_exchange_their_vmids_take_their_words_along(home):
    home.put(101, "db", 4)
    home.put(104, "web", 1)
    home.all_say()
    assert home.verdicts() == ["set_back"]
    assert home.word_on(101) == EVERYTHING
    assert home.word_on(104) == set()


@pytest.mark.parametrize(("name", "verdict"), [("db", "copy"), ("db-restored", "unclear")])
def test_restore_beside_the_original_gets_the_word_with_one_warning(home, name, verdict):
    home.put(114, name, 4)
    home.all_say()
    home.all_say()
    assert home.word_on(114) == home.word_on(104) == EVERYTHING
    assert home.audited() == ["exception.create", "guest.exclude", "schedule.change", "schedule.change"]
    assert home.verdicts() == [verdict]
    assert rule.severity(home.notices()[0]) == "warning"
    text = home.database.read_now(lambda tx: event_text.describe(tx, TEAM, home.notices()[0]))
    assert f"nanny-ops guest include {114 if name == 'db' else name}" in text.lines[0]  # two guests are named db


@pytest.mark.parametrize(("is_included", "verdicts"), [(False, ["copy"]), (True, ["copy", "gone"])])
def test_loss_of_an_original_is_told_only_if_its_copy_lacks_the_word(home, is_included, verdicts):
    home.put(114, "db", 4)
    home.all_say()
    key = home.guest(114).id
    if is_included:
        home.database.write_now(lambda tx: guest_exclusion.include(tx, PERSON, key, home.now))
    home.destroy(104)
    assert home.verdicts() == verdicts


def test_clone_starts_empty_and_only_a_namesake_is_told_of(home):
    home.put(114, "db2", 8)
    home.put(115, "db", 9)
    home.all_say()
    assert home.word_on(114) == home.word_on(115) == set()
    assert [record["object"] for record in home.notices()] == ["lxc/115"]


def test_only_the_loss_of_a_guest_with_a_word_is_told(home):
    home.destroy(101)
    home.destroy(104)
    home.all_say()
    assert home.verdicts() == ["gone"]


@pytest.mark.parametrize("vmid", [101, 104, 114])
def test_poll_in_the_midst_of_a_restore_decides_nothing(home, vmid):
    key = home.guest(104).id
    home.destroy(101)
    home.destroy(104)
    home.add(vmid, "pve1", status="stopped", extra={"name": f"CT{vmid}", "lock": "create"})
    home.all_say()
    home.put(vmid, "db", 4, "restored", lock="")
    home.all_say()
    assert home.guest(vmid).id == key
    assert home.word_on(vmid) == EVERYTHING


def test_schedule_that_names_a_guest_follows_its_rename(home):
    home.schedule("without-web", 3, all=True, exclude=Select(names=["web"]))
    home.schedule("only-web", 4, select=Select(names=["web"]))
    home.put(101, "www", 1)
    home.all_say()
    assert not home.takes("without-web", 101)
    assert home.takes("only-web", 101)
    assert home.verdicts() == ["same"]


@pytest.mark.parametrize(("task", "word"), [("restored", {"excluded"}), ("rolled_back", {"excluded"}), ("", set())])
def test_tag_no_patch_ends_only_when_the_admin_removes_it(home, task, word):
    home.put(101, "web", 1, tags="No-Patch")
    home.all_say()
    home.put(101, "web", 1, task)
    home.all_say()
    assert home.word_on(101) == word


def test_hold_by_tag_outlasts_a_restore_without_that_tag(home):
    request = ExceptionRequest(package="php", reason="old API", scope="group", tag="Legacy")
    home.database.write_now(lambda tx: hold_admin.add(tx, PERSON, request, home.now))
    home.put(101, "web", 1, tags="legacy")
    home.all_say()
    home.put(101, "web", 1, "restored")
    home.all_say()
    assert home.word_on(101) == {"held"}


def test_guest_of_another_cluster_with_the_same_vmid_is_not_meant(home):
    office = Home(home.database, home.now, ["office1"])
    office.name = "office"
    office.put(104, "printer", 7)
    office.all_say()
    assert office.word_on(104) == set()
    assert home.word_on(104) == EVERYTHING
    assert home.verdicts() == ["new"]


def test_node_takes_its_guests_into_another_cluster(home):
    key = home.guest(104).id
    home.name, home.nodes = "other", ["pve1"]
    home.all_say()
    assert home.guest(104).id == key
    assert home.word_on(104) == EVERYTHING


@pytest.mark.parametrize("is_seen", [True, False])
def test_node_that_is_emptied_to_join_a_cluster_gives_no_word_to_its_guests(database, now, is_seen):
    cluster, single = Home(database, now, ["pve1"]), Home(database, now, ["pve2"])
    cluster.put(101, "mail", 2)
    cluster.nodes.append("pve2")
    cluster.says("pve1")
    single.put(104, "db", 4)
    single.says("pve2", cluster=None)
    single.say_everything(104)
    cluster.put(104, "web", 1)
    cluster.says("pve1")
    if is_seen:
        del single.guests[104]
    single.now = cluster.now
    single.says("pve2", cluster=None)
    cluster.agents |= single.agents
    cluster.now = single.now
    cluster.put(105, "db", 4, node="pve2")
    cluster.says("pve2")
    assert cluster.word_on(104) == set()
    assert cluster.word_on(105) == EVERYTHING
    assert database.read_now(lambda tx: inventory_store.reporter(tx, "agent-pve2")).scope == cluster.guest(104).scope


def test_node_that_leaves_its_cluster_takes_no_history_of_other_guests_along(home):
    db, now, read = home.guest(104), home.now, home.database.read_now
    order = order_store.StoredOrder("patch-1", TEAM, "agent-pve2", "patch", "completed", "lxc:104", {}, "x", *[now] * 3)
    status = patch_status_store.PatchStatus(db.scope, "lxc:104", TEAM, now, agent_id="agent-pve2")
    home.database.write_now(lambda tx: order_store.add(tx, replace(order, vmid=104)))
    home.database.write_now(lambda tx: patch_status_store.put(tx, status))
    home.name, home.nodes, home.guests = "other", ["pve2"], {}
    home.put(104, "blog", 5)
    home.all_say()
    scope = home.guest(104).scope
    assert read(lambda tx: report_store.guest_of(tx, "patch-1")) == "db"
    assert read(lambda tx: patch_status_store.find(tx, scope, "lxc:104")) is None


def test_word_outlasts_its_forgotten_cluster(home):
    scope = home.guest(104).scope
    home.database.write_now(lambda tx: succession.before_deletion(tx, scope, home.now))
    home.database.write_now(lambda tx: inventory_store.delete_abandoned(tx, [scope]))
    rebuilt = Home(home.database, home.now, ["new1"])
    rebuilt.put(200, "db", 4)
    rebuilt.all_say()
    assert rebuilt.word_on(200) == EVERYTHING


def test_orders_backups_and_patch_status_stay_with_their_guest(home):
    db, now, read = home.guest(104), home.now, home.database.read_now
    where = {"team_id": TEAM, "agent_id": "agent-pve1", "target": "lxc:104", "vmid": 104, "created_at": now}
    done = order_store.StoredOrder(
        id="patch-1",
        kind="patch",
        status="completed",
        request={"timeout_seconds": 60},
        created_by="x",
        updated_at=now,
        expires_at=now,
        **where,
    )
    backup = snapshot_store.Snapshot(
        id="s", scope=db.scope, kind="backup", name="b", state="kept", state_at=now, **where
    )

    def patch(tx):
        order_store.add(tx, done)
        order_store.add(tx, replace(done, id="reboot-1", kind="reboot", status="pending"))
        snapshot_store.put(tx, backup, known=False)
        patch_status_store.put(tx, patch_status_store.PatchStatus(db.scope, "lxc:104", TEAM, now, trouble="broken"))

    def facts(vmid):
        key = home.guest(vmid).id
        return read(
            lambda tx: [
                order_store.page(tx, "patch", [TEAM], 9, 0, vmid=vmid)[1],
                order_history.page(tx, order_history.visible(PERSON, "patch", guest_id=key), 9)[1],
                snapshot_store.page(tx, [TEAM], snapshot_store.Filter(guest_id=key), 9, 0)[1],
                patch_status_store.find(tx, db.scope, f"lxc:{vmid}") is not None,
            ]
        )

    home.database.write_now(patch)
    assert all(facts(104))
    home.put(104, "blog", 5)
    home.all_say()
    assert not any(facts(104))
    assert read(lambda tx: report_store.guest_of(tx, "patch-1")) == "db"
    (lost,) = home.database.write_now(lambda tx: relocation.sweep(tx, home.now))
    assert (lost.id, lost.outcome) == ("reboot-1", "target_lost")
    home.put(114, "db", 4)
    home.all_say()
    assert all(facts(114))
    assert read(lambda tx: patch_status_store.find(tx, db.scope, "lxc:114")).looked_at is None


@pytest.mark.parametrize("name", ["db", "db-copy"])
def test_a_notice_names_a_guest_without_the_vmid_that_two_nodes_share(home, name):
    other = Home(home.database, home.now, ["solo"])
    other.name = "office"
    other.put(104, name, 4, "restored")
    other.all_say()
    (text,) = [record["detail"]["reason"] for record in home.notices()]
    assert f"{name} (104) on solo" in text
    assert "db (104) on pve1" in text
    assert f"guest include {other.guest(104).id if name == 'db' else name};" in text


def test_an_undo_gives_a_schedule_its_guest_and_not_the_successor(home):
    undos = [home.remove_schedule(name) for name in ("own", "others")]
    home.destroy(104)
    home.put(104, "blog", 5)
    home.put(105, "db", 4)
    home.all_say()
    for undo in undos:
        undo()
    assert (home.word_on(104), home.word_on(105)) == (set(), EVERYTHING)
    assert home.definition("own").select == Select(vmids=[105])


def test_an_undo_follows_a_guest_that_was_renamed(home):
    home.schedule("with", 3, select=Select(names=["web"]))
    home.schedule("without", 4, all=True, exclude=Select(names=["web"]))
    undos = [home.remove_schedule(name) for name in ("with", "without")]
    home.put(101, "www", 1)
    home.all_say()
    for undo in undos:
        undo()
    assert (home.takes("with", 101), home.takes("without", 101)) == (True, False)


@pytest.mark.parametrize(("vmid", "actions"), [(104, []), (114, ["schedule.change", "schedule.change"])])
def test_schedules_that_follow_a_guest_to_another_vmid_are_audited(home, vmid, actions):
    home.destroy(104)
    home.put(vmid, "db", 4)
    home.all_say()
    assert home.audited() == actions


def test_record_follows_its_uid_although_a_copy_with_its_name_and_address_has_its_vmid(home):
    home.put(150, "wiki", 50, uid="original")
    home.all_say()
    record = home.guest(150).id
    home.put(150, "wiki", 50, "restored", uid="copy")
    home.put(151, "handbook", 51, "restored", uid="original")
    home.all_say()
    assert home.guest(151).id == record != home.guest(150).id
