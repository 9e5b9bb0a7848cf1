"""A halt lets Ceph heal, and the mails and the status name all that it leaves."""

from datetime import timedelta

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.store import fact_store, proxmox_store
from nanny_ops.control.maintenance.kind import KIND
from nanny_ops.control.orders.store import order_store
from nanny_ops.lab.pve.state.ceph import CLEAN, DOWN_OUT_INTERVAL, Ceph
from nanny_ops.machine.drain import evacuation
from nanny_ops.protocol.logic import drain_changes
from nanny_ops.protocol.text import phrases
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.maintenance.admin import Admin
from tests.unit.control.maintenance.lab_site import Site
from tests.unit.control.rollouts.test_verdict import SOCKET

HA_MODE, AWAY = "pve1 is still in HA maintenance mode.", "Guests of pve1 last seen on pve2: 200."


@pytest.fixture
def ceph(site: Site) -> Ceph:
    """The OSDs 0 and 3 are on pve1, which has a VM under HA."""
    site.pve.add(200, "qemu", ha=True)
    site.pve.state.ceph = Ceph(osds=6, osds_up=6, osds_in=6, start_seconds=120, recovery_seconds=60)
    return site.pve.state.ceph


@pytest.mark.safeguard
def test_noout_lasts_until_the_osds_are_up_and_the_next_node_waits_for_clean_groups(site: Site, ceph: Ceph) -> None:
    unprotected = []

    def look(_node: str, _step: str) -> None:
        unprotected.extend(site.pve.ceph().down if "noout" not in ceph.flags else ())

    site.before_job = look
    site.patch("pve1", "pve2")
    assert site.after().outcome == "ok"
    assert site.begun("reboot") == ["pve1", "pve2"]
    assert unprotected == []
    assert site.pve.outages == []
    assert ceph.flags == set()


@pytest.mark.safeguard
def test_ceph_heals_after_an_osd_has_not_started(site: Site, ceph: Ceph) -> None:
    admin = Admin(site)
    site.after_boot = lambda _node: ceph.dead.add("osd.3")
    site.patch("pve1", wait_seconds=60)
    assert site.after().state == "halted"
    assert ceph.flags == set()
    for text in (*admin.mails(), admin.status()):
        assert "osd.3 (root=default,host=pve1) is down" in text
        assert phrases.value(HA_MODE) in text
        assert phrases.value(AWAY) in text.lower()
        assert "noout" not in text
        assert "mute" not in text
    site.pve.time += DOWN_OUT_INTERVAL
    assert site.pve.ceph().groups().keys() == {CLEAN}
    site.do("resume")
    assert site.after().outcome == "ok"
    assert "Down, and taken out of Ceph: osd.3." in admin.mails()[-1].partition("NEEDS ATTENTION")[2]


def test_an_osd_is_still_named_when_ceph_has_taken_it_out_and_cannot_heal(site: Site) -> None:
    site.pve.state.ceph = ceph = Ceph()
    site.after_boot = lambda _node: ceph.dead.add("osd.0")
    site.before_job = lambda _node, _step: site.pve.rounds(30)
    site.patch("pve1", wait_seconds=120)
    assert "Down, and taken out of Ceph: osd.0." in site.after().reason


@pytest.mark.safeguard
@pytest.mark.parametrize(("step", "waits"), [("apply", False), ("reboot", True)])
def test_only_a_node_that_has_rebooted_waits_for_osds(site: Site, ceph: Ceph, step: str, waits: bool) -> None:
    def kill(_node: str, now: str = "reboot") -> None:
        if now == step:
            ceph.dead.add("osd.3")

    began = site.pve.time
    setattr(site, "after_boot" if waits else "before_job", kill)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(evacuation, "OSD_START", 2000)
        site.patch("pve1", wait_seconds=1)
        site.run()
    assert ceph.flags == set()
    assert (site.pve.time - began > 2000) is waits


@pytest.mark.safeguard
@pytest.mark.parametrize(("dead", "flags"), [({"mon.pve3"}, {"noout"}), (set(), set())])
def test_a_pause_keeps_the_flag_only_for_a_reboot_that_is_still_to_come(site: Site, ceph: Ceph, dead, flags) -> None:
    site.patch("pve1")
    site.reach("reboot")
    ceph.dead = dead
    site.do("pause")
    site.run()
    assert ceph.flags == flags


@pytest.mark.safeguard
def test_the_flag_of_an_admin_stays_and_an_abort_says_that_ceph_is_degraded(site: Site, ceph: Ceph) -> None:
    ceph.flags.add("noout")
    site.after_boot = lambda _node: ceph.dead.add("osd.3")
    site.patch("pve1", wait_seconds=1)
    assert drain_changes.left(site.after().nodes) == [HA_MODE, AWAY]
    site.do("abort")
    assert "osd.3" in site.after().reason
    assert ceph.flags == {"noout"}


@pytest.mark.safeguard
def test_a_halt_before_the_reboot_clears_the_flag_and_a_resumption_sets_it_again(site: Site, ceph: Ceph) -> None:
    site.machines["pve1"].service_changes, flags = [SOCKET], []
    site.after_boot = lambda _node: flags.extend(ceph.flags)
    site.patch("pve1")
    assert drain_changes.left(site.after().nodes) == [HA_MODE, AWAY]
    assert ceph.flags == set()
    site.do("resume")
    assert site.after().state == "completed"
    assert flags == ["noout"]


def test_a_silent_node_halts_at_the_timeout_of_its_reboot(site: Site, ceph: Ceph) -> None:
    admin = Admin(site)
    site.patch("pve1", reboot_timeout_seconds=300)
    site.reach("reboot")
    site.silent.add("pve1")
    assert [site.after(330).state, site.after(120).state] == ["running", "halted"]
    assert "did not come back" in admin.mails()[-1]
    assert "'ceph osd unset noout'" in admin.status()
    site.silent.clear()
    assert (site.after().state, ceph.flags) == ("halted", set())
    site.do("resume")
    assert (site.after().outcome, site.changes().count("reboot")) == ("ok", 1)


@pytest.mark.parametrize(("age", "place"), [(0, "pve3"), (3600, "pve2")])
def test_a_halt_names_the_newest_place_of_a_guest_that_was_moved_by_hand(site: Site, age: int, place: str) -> None:
    admin = Admin(site)
    site.pve.add(100, "qemu")
    site.patch("pve1", reboot_timeout_seconds=300)
    site.reach("reboot")
    site.silent.add("pve1")
    site.run(60)
    site.report(site.by_vmid[100].name, node="pve3", moved_at=site.now, told_at=site.now - timedelta(seconds=age))
    running = site.database.read_now(lambda tx: KIND.to_detail(tx, order_store.find(tx, site.key), site.now))
    assert [guest.location for guest in running.nodes[0].guests] == ["pve2"]
    key = site.after(400).id
    shown = site.database.read_now(lambda tx: KIND.to_detail(tx, order_store.find(tx, key), site.now))
    for told in (admin.mails()[-1], admin.status(), drain_changes.left(shown.nodes)):
        assert f"Guests of pve1 last seen on {place}: 100." in told


def test_a_halt_at_a_silent_node_can_be_ended_by_force(site: Site) -> None:
    site.patch("pve1", reboot_timeout_seconds=300)
    site.reach("reboot")
    site.silent.add("pve1")
    assert site.after(450).state == "halted"
    site.do("abort", force=True)
    assert site.after(1).state == "aborted"


def test_the_flag_of_a_node_that_stays_down_is_named_until_the_node_is_back(site: Site, ceph: Ceph) -> None:
    admin = Admin(site)
    site.machines["pve1"].reboot_outcome = "timed_out"
    site.after_boot = lambda node: site.later(0, lambda _tx: site.silent.add(node))
    site.patch("pve1")
    site.judge(site.after(), {200: "pve1"})
    assert "'ceph osd unset noout'" in admin.mails()[-1].partition("NEEDS ATTENTION")[2]
    assert "'ceph osd unset noout'" in admin.status()
    site.silent.clear()
    assert drain_changes.left(site.after().nodes) == [HA_MODE, AWAY]
    assert ceph.flags == set()


@pytest.mark.parametrize("step", ["confirm", "patch"])
def test_a_forced_abort_blames_no_kernel_and_a_maintenance_without_updates_undoes_the_rest(
    site: Site, ceph: Ceph, step: str
) -> None:
    admin = Admin(site)
    site.machines["pve1"].service_changes = []
    site.patch("pve1")
    site.reach(step)
    site.run(60 if step == "patch" else 0)
    site.do("abort", force=True)
    site.judge(site.after(), {200: "pve1"})
    (mail,) = admin.mails()
    assert "'ceph osd unset noout'" in mail
    assert "kernel" not in mail
    assert "failed" not in mail
    assert AWAY in admin.status()
    for text in (HA_MODE, AWAY, "noout"):
        assert text in site.after().reason

    site.machines["pve1"].packages, site.machines["pve1"].reboot_required = {}, False
    site.patch("pve2", "pve1")
    assert site.after().outcome == "ok"
    assert ceph.flags == site.pve.state.ha_maintenance == set()
    assert AWAY not in admin.status()


@pytest.mark.parametrize(("reboot", "outcome"), [("if-required", "blocked"), ("never", "ok")])
def test_a_pool_that_can_spare_no_copy_blocks_only_a_plan_with_a_reboot(site: Site, ceph: Ceph, reboot, outcome):
    ceph.pools["vms"] = (2, 2)
    site.patch("pve1", reboot=reboot)
    ended = site.after()
    assert ended.outcome == outcome
    assert ("vms (size 2, min_size 2). Waiting will not resolve this." in ended.reason) == (outcome == "blocked")


def test_the_status_has_degraded_data_and_left_settings_but_no_harmless_warning(site: Site) -> None:
    admin, crash = Admin(site), "RECENT_CRASH: 1 daemons have recently crashed"
    ceph = {"health": "HEALTH_WARN", "checks": [crash], "osds": 6, "osds_up": 5, "osds_in": 5}
    site.report("main", body={"ceph": ceph})
    assert "Ceph" not in admin.status()
    ceph |= {"checks": ["OSDMAP_FLAGS: noout flag(s) set"], "degraded_objects": 48}
    mode = {"id": "lrm:pve3", "kind": "lrm", "node": "pve3", "status": "pve3 (maintenance mode, Sat Jan 31)"}
    site.report("main", body={"ceph": ceph, "ha": [mode]})
    for text in ("main is degraded", "main has the flag noout", "pve3 is in HA maintenance mode"):
        assert text in admin.status()


@pytest.mark.usefixtures("ceph")
def test_a_halt_does_not_hide_the_ha_mode_of_another_node(site: Site) -> None:
    admin = Admin(site)
    site.machines["pve1"].service_changes = [SOCKET]
    site.patch("pve1")
    assert site.after().state == "halted"
    modes = [{"kind": "lrm", "node": name, "status": f"{name} (maintenance mode, Sat)"} for name in ("pve1", "pve3")]
    site.report("main", body={"ha": [{"id": f"lrm:{mode['node']}", **mode} for mode in modes]})
    site.database.write_now(lambda tx: agent_store.change(tx, "pve1", last_seen=site.now))
    status = admin.status()
    assert HA_MODE in status
    assert "pve3 is in HA maintenance mode" in status
    assert "pve1 is in HA maintenance mode" not in status


@pytest.mark.usefixtures("ceph")
@pytest.mark.parametrize("step", ["patch", "reboot"])
def test_a_running_maintenance_hides_only_its_own_settings(site: Site, step: str) -> None:
    admin = Admin(site)
    site.patch("pve1")
    site.reach(step)
    ceph = {"health": "HEALTH_WARN", "checks": ["OSDMAP_FLAGS: noout flag(s) set"], "degraded_objects": 48}
    modes = [{"kind": "lrm", "node": name, "status": f"{name} (maintenance mode, Sat)"} for name in ("pve1", "pve3")]
    site.report("main", body={"ceph": ceph, "ha": [{"id": f"lrm:{mode['node']}", **mode} for mode in modes]})
    status = admin.status()
    assert "main is degraded" in status
    assert ("during the maintenance of pve1" in status) is (step == "reboot")
    assert "pve3 is in HA maintenance mode" in status
    assert "pve1 is in HA maintenance mode" not in status
    assert "has the flag noout" not in status


@pytest.mark.usefixtures("ceph")
def test_a_forced_abort_after_a_halt_is_mailed_with_all_that_stays(site: Site) -> None:
    admin = Admin(site)
    site.machines["pve1"].service_changes = [SOCKET]
    site.patch("pve1")
    assert site.after().state == "halted"
    earlier = admin.mails()
    site.do("abort", force=True)
    site.run()
    (mail,) = (one for one in admin.mails() if one not in earlier)
    for text in ("aborted", HA_MODE, AWAY):
        assert text in mail


@pytest.mark.parametrize(
    ("health", "state", "is_named"),
    [("HEALTH_OK", "stale", True), ("HEALTH_OK", "ok", False), ("HEALTH_OK", "absent", False), ("", "failed", False)],
)
def test_a_ceph_that_no_longer_answers_does_not_pass_for_healthy(site: Site, health, state, is_named) -> None:
    site.report("main", body={"ceph": {"health": health}})
    (cluster,), _ = site.database.read_now(lambda tx: proxmox_store.cluster_page(tx, PERSON.teams, 1, 0, "main"))
    about = (cluster.reported_by, "cluster.ceph", "", cluster.team_id, cluster.id)
    fact = fact_store.Fact(*about, state, "api", "", "got timeout", site.now, site.now)
    site.database.write_now(lambda tx: fact_store.put(tx, [fact]))
    assert ("Ceph in cluster main is unknown. got timeout" in Admin(site).status()) is is_named
