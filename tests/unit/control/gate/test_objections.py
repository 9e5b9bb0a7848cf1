"""Each state of the fleet raises its own objection, and no other."""

import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.rules import Rule
from nanny_ops.control.gate.store import REPAIR
from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.simulated_fleet import TEAM
from tests.unit.control.gate.site import Site

pytestmark = pytest.mark.safeguard


def rules(site: Site, name: str = "app", step: str = "patch", **busy: str) -> list[Rule]:
    """Return the rules against a step of a target, while others are at the steps in ``busy``."""

    def ask(tx: Tx) -> list[Rule]:
        fleet = Availability(tx, TEAM, ["service-*"], site.now)
        machines = {one.name: one for scope in ("c", "far") for one in fleet.scope(scope).machines.values()}
        for other, other_step in busy.items():
            fleet.reserve(machines[other].place, other_step)
        return [objection.rule for objection in fleet.objections(machines[name], step)]

    return site.database.read_now(ask)


def test_a_target_waits_for_itself_and_for_the_reboot_of_its_node(site: Site) -> None:
    assert rules(site, other="patch", pve2="reboot", pve1="patch") == []
    assert rules(site, app="patch") == [Rule.TARGET_BUSY]
    assert rules(site, app=REPAIR) == [Rule.UPGRADE_AWAITS_REPAIR]
    assert rules(site, pve1="reboot") == [Rule.NODE_BUSY]


def test_a_node_waits_for_other_nodes_and_its_reboot_for_its_guests(site: Site) -> None:
    assert rules(site, "pve1", app="patch") == []
    assert rules(site, "pve1", pve1="patch") == [Rule.TARGET_BUSY]
    assert rules(site, "pve1", pve2="patch") == [Rule.NODE_BUSY]
    assert rules(site, "pve1", "reboot", app="patch") == [Rule.TARGET_BUSY, Rule.UNSAFE_REBOOT]


def test_a_guest_that_its_backup_has_stopped_is_waited_for(site: Site) -> None:
    site.report("app", status="stopped", lock="backup")
    assert rules(site) == [Rule.INTERRUPTED]


@pytest.mark.parametrize("state", [{"status": "stopped"}, {"status": "unknown"}, {"unknown_since": EPOCH}])
def test_a_partner_must_be_known_to_run(site: Site, state: dict) -> None:
    site.pair()
    assert rules(site) == []
    assert rules(site, other="patch") == [Rule.PARTNER_BUSY]
    assert rules(site, other=REPAIR) == [Rule.PARTNER_DOWN]
    site.report("other", **state)
    assert rules(site) == [Rule.PARTNER_DOWN]


def test_only_a_running_member_of_an_ha_group_waits_for_a_busy_one(site: Site) -> None:
    site.report("c", body={"ha": [{"id": f"service:ct:{vmid}", "groups": ["core"]} for vmid in (100, 101)]})
    assert rules(site) == []
    assert rules(site, other=REPAIR) == []
    assert rules(site, other="patch") == [Rule.HA_GROUP_BUSY]
    site.report("app", status="stopped")
    assert rules(site, other="patch") == []


@pytest.mark.parametrize(("state", "rule"), [("running", Rule.MAINTENANCE), ("halted", Rule.MAINTENANCE_STOPPED)])
def test_a_maintenance_counts_in_its_cluster_and_for_partners_elsewhere(site: Site, state: str, rule: Rule) -> None:
    site.add_cluster("far", ["far1"], {"partner": "service-db", "stranger": ""})
    site.pair()
    site.maintain(state, 600)
    assert rules(site) == [rule]
    assert set(rules(site, "partner")) == {rule}
    assert rules(site, "stranger") == []


def test_a_name_server_and_other_targets_wait_for_each_other(site: Site) -> None:
    site.report("app", body={"addresses": ["192.0.2.53"]})
    site.report("other", body={"nameserver": "192.0.2.53"})
    assert rules(site, other="patch") == [Rule.NAME_SERVER]
    assert rules(site, "other", app="patch") == [Rule.NAME_SERVER]
    assert rules(site, "other", pve1="reboot") == [Rule.NAME_SERVER]
    assert rules(site, other=REPAIR) == []
    assert rules(site, app="patch") == [Rule.TARGET_BUSY]
