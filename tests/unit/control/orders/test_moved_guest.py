"""An order is placed straight after a migration, which no node has reported yet."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops import __version__
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.orders import leases, lifecycle, order_kind, order_service, relocation
from nanny_ops.control.orders.order_kind import Draft
from nanny_ops.control.orders.store import breaker_store, order_store
from nanny_ops.control.patching import result
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import Conflict, Forbidden
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.investigation import InvestigationRequest
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.fleet.site import Site

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)

#: Each order that has a guest, by the feature that it needs.
ORDERS = {
    "protection": ("patch", {"mode": "apply", "protect": "prefer-snapshot"}),
    "dry-run-probes": ("patch", {"mode": "dry-run", "dry_run_probes": True}),
    "downgrade": ("patch", {"mode": "apply", "downgrade": {"packages": ["nginx"]}}),
    "regression-check": ("patch", {"mode": "dry-run", "regression_check": {"alone": True}}),
    "client-check": ("patch", {"mode": "dry-run", "client": {}}),
    "rehearsal": ("patch", {"mode": "apply", "rehearse": True}),
    "versions": ("patch", {"mode": "apply", "limit": {"versions": ["nginx=2"]}}),
    "release-upgrade": ("patch", {"mode": "apply", "release_upgrade": {}}),
    "investigation": ("investigation", {"issue": "slow"}),
    "prune": ("prune", {"snapshots": []}),
    "prune-backups": ("prune", {"snapshots": [{"name": "nanny-1", "operation_id": "patch-1", "volume": "local:b"}]}),
    "readiness": ("readiness", {}),
    "reboot": ("reboot", {"reason": ""}),
    "restart": ("restart", {"unit": "nginx.service"}),
    "rollback": ("rollback", {"snapshot": "nanny-1"}),
    "unpin": ("unpin", {"keep": []}),
}
#: These are for a host or for the control plane; the steps of a parent are among the orders above.
WITHOUT_GUEST = {"update", "drain", "generation", "synthetic", "playbook", "run", "maintenance", "rollout", "downgrade"}


class Cluster(Site):
    def write(self, work, *arguments, **named):
        return self.database.write_now(lambda tx: work(tx, *arguments, **named))

    def place(self, feature="reboot", vmid=100, **fields):
        kind, spec = ORDERS[feature]
        script_id = self.script().id if kind == "patch" else None
        target = f"{self.guests[vmid].kind}:{vmid}"
        draft = Draft(target=target, vmid=vmid, spec=spec | {"timeout_seconds": 60}, script_id=script_id)
        agent = self.write(agent_store.find, "agent-pve1")
        order = order_service.build(kind, agent, draft, PERSON.id, self.now + timedelta(days=1), self.now)
        return self.write(lifecycle.create, replace(order, **fields)).id

    def script(self):
        return self.write(scripts.for_families, ["debian"])

    def begin(self, order_id, node="pve1", sees=""):
        ack = Ack(state="running", claim=node, amends=True, guest_node=sees)
        return self.write(leases.acknowledge, self.agents[node], order_id, ack, self.now)

    def migrate(self, to="pve2"):
        former = self.guests[100].node
        for guest in self.guests.values():
            guest.node = to
        for node in (former, to):
            self.says(node, cluster=False)

    def order(self, order_id):
        self.write(relocation.sweep, self.now)
        return self.write(order_store.find, order_id)

    def runs(self, version):
        self.write(agent_store.change, "agent-pve2", version=version)

    def allows(self, **policy):
        self.write(policies.ingest, self.agents["pve2"], PolicyReport(file="policy.toml", **policy), self.now)

    def is_asked(self):
        return all(self.write(fresh_reading.was_asked, agent.id, self.now) for agent in self.agents.values())


@pytest.fixture
def cluster(database, now):
    made = Cluster(database, now, ("pve1", "pve2"))
    made.write(scripts.ship, now)
    made.add(100, "pve1", extra={"net0": "name=eth0,hwaddr=BC:24:11:00:00:01"})
    made.add(200, "pve1", kind="qemu")
    made.all_say()
    return made


@pytest.mark.usefixtures("database")
def test_no_kind_is_forgotten():
    assert {kind for kind, _ in ORDERS.values()} == set(order_kind.NAMES) - WITHOUT_GUEST


@pytest.mark.parametrize("feature", ORDERS)
def test_every_order_begins_on_the_new_node_only(cluster, feature):
    orders = [cluster.place(feature, vmid) for vmid in cluster.guests]
    assert not cluster.is_asked()
    assert [cluster.begin(key, sees="pve2").bound for key in orders] == ["moved", "moved"]
    assert cluster.is_asked()
    cluster.migrate()
    for key in orders:
        assert not cluster.begin(key, sees="pve2").answer.proceed
        assert cluster.begin(key, "pve2").answer.lease == 1
        with pytest.raises(Forbidden):
            cluster.begin(key)
    assert cluster.write(breaker_store.get, "agent-pve1") is None


def test_no_order_goes_to_an_agent_that_is_outdated(cluster):
    cluster.runs("0.9.0")
    cluster.migrate()
    for feature in ORDERS:
        order = cluster.order(cluster.place(feature))
        assert (order.agent_id, order.outcome) == ("agent-pve1", "refused"), feature
        assert "is outdated" in order.reason


def test_no_order_goes_to_a_node_that_forbids_it(cluster):
    cluster.migrate()
    cluster.allows(targets=["200"])
    for feature in ORDERS:
        order = cluster.order(cluster.place(feature))
        assert (order.outcome, "The local policy of pve2" in order.reason) == ("refused", True), feature
    assert cluster.order(cluster.place(vmid=200)).agent_id == "agent-pve2"


@pytest.mark.parametrize(("baseline", "outcome"), [("packed", None), ("", "target_lost")])
def test_a_rollout_gets_back_the_check_that_the_new_node_cannot_make(cluster, baseline, outcome):
    patch = cluster.place("protection")
    metadata = ResultMetadata(operation_id=patch, success=True, report=PatchReport(), baseline=baseline)
    cluster.write(result.ingest, cluster.agents["pve1"], patch, metadata, "receipt", cluster.now)
    cluster.migrate()
    check = cluster.place("dry-run-probes", parent_id=patch, request={"mode": "dry-run", "verifies": patch})
    assert cluster.order(check).outcome == outcome


def test_a_strict_node_runs_its_own_copy_of_the_script(cluster):
    cluster.migrate()
    cluster.allows(own_scripts=[], shipped_scripts={cluster.script().name: "a" * 64})
    assert order_kind.record_of(cluster.order(cluster.place("protection")))["shipped_script"]
    cluster.allows()
    assert not order_kind.record_of(cluster.order(cluster.place("protection")))["shipped_script"]


@pytest.mark.parametrize(
    ("version", "patience"), [(__version__, relocation.PATIENCE), ("0.9.0", fresh_reading.POLLED_WITHIN)]
)
def test_the_word_of_one_agent_moves_nothing_and_its_wait_ends(cluster, version, patience):
    cluster.runs(version)
    key = cluster.place()
    for pause in (patience - timedelta(seconds=1), timedelta(seconds=1)):
        assert cluster.begin(key, sees="pve2").wait
        cluster.now += pause
    ended = cluster.begin(key, sees="pve2").ended
    assert (ended.outcome, "Run 'nanny-agent status' on pve2" in ended.reason) == ("target_lost", True)
    assert cluster.stored()[100].node == "pve1"


def test_an_offline_agent_gets_no_order(cluster):
    cluster.migrate()
    cluster.now += timedelta(hours=1)
    assert "is offline. Run 'nanny-agent status' on pve2" in cluster.order(cluster.place()).reason


@pytest.mark.parametrize("node", ["", "pve1", "of-another-cluster"])
def test_only_another_node_of_the_cluster_makes_an_order_wait(cluster, node):
    key = cluster.place()
    assert cluster.begin(key, sees="pve2").wait
    assert cluster.begin(key, sees=node).answer.lease
    assert cluster.order(key).spec.missed_at is None


def test_an_order_that_has_begun_or_is_the_agents_own_stays(cluster):
    begun, own = cluster.place(), cluster.place("investigation", created_by="agent-pve1")
    cluster.begin(begun)
    cluster.migrate()
    for key in (begun, own):
        assert cluster.order(key).agent_id == "agent-pve1"
        assert cluster.begin(key, sees="pve2").answer.lease == 1


def test_only_a_person_investigates_through_the_former_node(cluster):
    cluster.migrate()
    request = InvestigationRequest(agent_id="agent-pve1", vmid=100, issue="slow")
    placed, _ = cluster.write(order_service.place, PERSON, "investigation", request, "", cluster.now)
    assert cluster.order(placed.id).agent_id == "agent-pve2"
    with pytest.raises(Conflict):
        cluster.write(investigation_kind.create_own, cluster.agents["pve1"], request, cluster.now)


def test_an_order_visits_no_node_twice(cluster):
    key = cluster.place()
    cluster.migrate()
    assert cluster.order(key).agent_id == "agent-pve2"
    cluster.migrate("pve1")
    assert cluster.order(key).reason.endswith("away and back while the task was waiting. Start the task again.")


def test_a_reading_from_before_the_migration_takes_no_order_back(cluster):
    key, stale = cluster.place(), cluster.report("pve1")
    cluster.migrate()
    cluster.order(key)
    cluster.says("pve1", stale)
    assert cluster.begin(key, "pve2").answer.lease


def test_another_guest_with_the_vmid_gets_no_order(cluster):
    key = cluster.place()
    assert cluster.begin(key, sees="pve2").wait
    cluster.guests[100].extra = {"name": "blog", "net0": "name=eth0,hwaddr=BC:24:11:00:00:02"}
    cluster.migrate()
    assert cluster.begin(key, sees="pve2").ended.reason == "The guest is gone; the task was not started."


def test_the_next_step_of_a_downgrade_is_drafted_for_the_new_node(cluster):
    cluster.migrate()
    former = cluster.write(agent_store.find, "agent-pve1")
    assert [cluster.write(Machine.read, former, vmid).agent.id for vmid in (100, "")] == ["agent-pve2", "agent-pve1"]


@pytest.mark.parametrize(
    ("outcome", "end", "counts", "asks"),
    [("target_lost", "moved", False, True), ("target_lost", "", True, True), ("agent_error", "", True, False)],
)
def test_a_job_that_misses_its_guest_is_no_failure_of_the_node(cluster, outcome, end, counts, asks):
    key = cluster.place("downgrade")
    cluster.begin(key)
    metadata = ResultMetadata(
        operation_id=key, success=False, outcome=outcome, claim="pve1", report=PatchReport(end=end)
    )
    cluster.write(result.ingest, cluster.agents["pve1"], key, metadata, "receipt", cluster.now)
    assert (cluster.write(breaker_store.get, "agent-pve1") is not None, cluster.is_asked()) == (counts, asks)
