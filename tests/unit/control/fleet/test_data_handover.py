"""What an agent has told passes on: to its cluster, and to the agent as which its machine is enrolled again."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import agent_decision, data_handover, patch_status
from nanny_ops.control.fleet.data_handover import Machine
from nanny_ops.control.fleet.store import proxmox_store, task_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.task_store import Task
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import package, status_update
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.text.clock import EPOCH, SECOND, from_seconds
from nanny_ops.protocol.views.updates import UpkeepRow
from tests.unit.control.fleet.site import TEAM, Site

WHO = Person("user-1", "a@example.com", "a", False, {team_store.DEFAULT: "operator"})


class Alone(Site):
    """One node outside a cluster, with two guests; its root CA is ``authority``."""

    authority = "AA:BB"

    def __init__(self, database: Database, now: datetime) -> None:
        super().__init__(database, now, ["pve1"])
        self.add(101, "pve1")
        self.add(102, "pve1")

    def enrol_again(self, key: str = "agent-new") -> HostAgent:
        """Enrol the machine once more."""
        row = Agent(
            key, team_store.DEFAULT, "pve1", "debian", "debian", "1", "192.0.2.1", "6.8", "linux", [], "active",
            self.now,
        )  # fmt: skip
        self.database.write_now(lambda tx: agent_store.add(tx, row))
        return HostAgent(key, team_store.DEFAULT, "pve1")

    def tells(self, agent: HostAgent | None = None, *, whole: bool = True, **fields: Any) -> None:
        """Have the node's agent, or another one on it, report; not ``whole``: without unchanged bodies."""
        body = self.report("pve1", cluster=None, **fields)
        body["nodes"][0]["certificates"] = [{"file": "pve-root-ca.pem", "fingerprint": self.authority}]
        if not whole:
            body |= {"nodes": [], "lxc": []}
        if agent is not None:
            self.agents["pve1"] = agent
        self.says("pve1", body)

    def looks(self, agent_id: str, *targets: str) -> None:
        """Have an agent find one pending security fix on each target."""
        at = self.now
        change = PackageChange(name="openssl", version="2", old_version="1", security=True)

        def write(tx: Tx) -> None:
            for target in targets:
                done = StoredOrder(
                    f"patch-{target}", team_store.DEFAULT, agent_id, "patch", "completed", target, {"mode": "dry-run"},
                    "user-1", at, at, at, outcome="ok",
                )  # fmt: skip
                order_store.add(tx, done)
                package.remember(tx, done, [change], self.now)
                status_update.remember(tx, done, None, self.now, is_complete=True)

        self.database.write_now(write)

    def kept(self) -> dict[str, UpkeepRow]:
        """Return how each target is kept, by its name."""
        return {f"{row.target} {row.agent_id or ''}".strip(): row for row in self.upkeep()}

    def upkeep(self) -> list[UpkeepRow]:
        """Return every target."""
        return self.database.read_now(
            lambda tx: patch_status.page(tx, WHO, patch_status.TargetFilter(), 500, 0, self.now)[0]
        )

    def rows(self) -> list[Guest]:
        """Return every guest's row, those of one number too."""
        found, _ = self.database.read_now(
            lambda tx: proxmox_store.guest_page(tx, TEAM, 100, 0, proxmox_store.GuestFilter())
        )
        return found

    def tasks(self) -> list[Task]:
        """Return the tasks that failed."""
        return self.database.read_now(lambda tx: task_store.page(tx, TEAM, 100, 0, task_store.TaskFilter()))[0]

    def revoke(self, agent_id: str) -> None:
        self.database.write_now(lambda tx: agent_decision.revoke(tx, WHO, agent_id, self.now))


@pytest.fixture
def site(database: Database, now: datetime) -> Alone:
    return Alone(database, now)


def test_a_machine_that_is_enrolled_again_has_its_guests_once(site: Alone) -> None:
    site.tells()
    before = {row.vmid: row.id for row in site.stored().values()}
    site.tells(site.enrol_again())
    found = site.rows()
    assert {row.vmid: (row.id, row.reported_by) for row in found} == {
        vmid: (key, "agent-new") for vmid, key in before.items()
    }
    assert len(found) == 2


def test_handover_also_happens_on_a_partial_report(site: Alone) -> None:
    site.tells()
    old, new = site.agents["pve1"], site.enrol_again()
    site.tells(old, whole=False)  # the daemon still runs under its former identity
    site.tells(new)
    assert len(site.rows()) == 4
    site.tells(new, whole=False)
    assert len(site.rows()) == 2


def test_two_living_machines_of_one_name_stay_two_until_one_is_revoked(site: Alone) -> None:
    site.tells()
    old, new = site.agents["pve1"], site.enrol_again()
    for _ in range(3):
        site.tells(old, whole=False)
        site.authority = "CC:DD"
        site.tells(new)
        site.authority = "AA:BB"
    assert len(site.rows()) == 4
    site.revoke(old.id)
    assert {row.reported_by for row in site.rows()} == {"agent-new"}


def test_update_status_survives_re_enrollment_and_revoking_the_old_agent(site: Alone) -> None:
    site.tells()
    site.looks("agent-pve1", "host", "lxc:101")
    site.tells(site.enrol_again())
    for _ in range(2):
        kept = site.kept()
        assert (kept["lxc:101"].state, kept["lxc:101"].security) == ("pending", 1)
        assert (kept["host agent-new"].state, kept["host agent-new"].security) == ("pending", 1)
        site.revoke("agent-pve1")


def test_re_enrolled_agent_does_not_inherit_from_a_revoked_agent(site: Alone) -> None:
    site.tells()
    site.looks("agent-pve1", "lxc:101")
    site.revoke("agent-pve1")
    site.tells(site.enrol_again())
    assert site.kept()["lxc:101"].state == "unknown"
    assert len(site.rows()) == 2


def test_a_new_cluster_keeps_what_is_known_of_updates(site: Alone) -> None:
    site.tells()
    site.looks("agent-pve1", "host", "lxc:101")
    site.says("pve1")  # after pvecm create
    kept = site.kept()
    assert {name: (row.state, row.cluster_name, row.security) for name, row in kept.items() if row.looked_at} == {
        "host agent-pve1": ("pending", "lab", 1),
        "lxc:101": ("pending", "lab", 1),
    }


@pytest.mark.parametrize("hostname", ["pve1", "admin"])
def test_on_a_node_of_a_cluster_too_findings_outlive_the_former_agent(site: Alone, hostname: str) -> None:
    site.says("pve1")
    site.looks("agent-pve1", "host", "lxc:101")
    old, site.agents["pve1"] = site.agents["pve1"], site.enrol_again()
    site.database.write_now(lambda tx: agent_store.change(tx, old.id, hostname=hostname))
    site.says("pve1")
    site.revoke(old.id)
    state = "pending" if hostname == "pve1" else "unknown"  # it has read the node from another machine
    kept = site.kept()
    assert (kept["lxc:101"].state, kept["host agent-new"].state) == (state, state)


def test_update_status_follows_an_agent_that_joins_or_leaves_a_cluster(site: Alone) -> None:
    site.says("pve1")
    site.looks("agent-pve1", "host", "lxc:101")
    site.name = "other"
    site.says("pve1")
    known = [row for row in site.upkeep() if row.state == "pending"]
    assert sorted((row.target, row.cluster_name) for row in known) == [("host", "other"), ("lxc:101", "other")]
    body = site.report("pve1", cluster=None)
    body["nodes"][0]["guests"] = [101, 102]
    site.says("pve1", body)
    known = [row for row in site.upkeep() if row.state == "pending"]
    assert sorted((row.target, row.cluster_name) for row in known) == [("host", None), ("lxc:101", None)]


def test_failed_tasks_follow_a_node_into_its_cluster(site: Alone) -> None:
    task = {"upid": "UPID:pve1:1", "node": "pve1", "kind": "vzdump", "start": int(site.now.timestamp()), "status": "no"}
    site.tells(tasks=[task])
    site.says("pve1")
    found = site.tasks()
    assert [(one.upid, one.cluster_pk is None) for one in found] == [("UPID:pve1:1", False)]


@pytest.mark.parametrize(
    ("quiet", "status", "ip", "authority", "expected"),
    [
        (5, "active", "192.0.2.1", "A", True),
        (5, "active", "192.0.2.1", "B", False),  # two machines of one name
        (5, "active", "192.0.2.9", "A", False),  # it may have got another address: silence tells
        (5, "active", "192.0.2.1", "", False),
        (61, "active", "192.0.2.1", "", True),
        (61, "active", "192.0.2.1", "B", False),
        (901, "active", "192.0.2.9", "A", True),
        (901, "active", "192.0.2.1", "B", True),  # it was installed anew
        (901, "active", "192.0.2.9", "", False),
        (5, "revoked", "192.0.2.9", "", True),
        (5, "revoked", "192.0.2.9", "B", False),
    ],
)
def test_is_same_machine_depends_on_last_seen_status_ip_and_ca(
    quiet: int, status: str, ip: str, authority: str, expected: bool
) -> None:
    at = from_seconds(10_000)
    former = Agent("a", "t", "pve1", "", "", "", "", "", "", [], status, EPOCH, last_seen=at - quiet * SECOND)
    theirs, ours = Machine("pve1", ip, authority), Machine("pve1", "192.0.2.1", "A")
    assert data_handover.is_same_machine(former, theirs, ours, at - SECOND, at) is expected


def test_agent_seen_after_the_new_one_enrolled_is_another_machine() -> None:
    at = from_seconds(10_000)
    former = Agent("a", "t", "pve1", "", "", "", "", "", "", [], "active", EPOCH, last_seen=at - 90 * SECOND)
    ours = Machine("pve1", "192.0.2.1", "A")
    assert data_handover.is_same_machine(former, ours, ours, at - 90 * SECOND, at)
    assert not data_handover.is_same_machine(former, ours, ours, at - 91 * SECOND, at)
