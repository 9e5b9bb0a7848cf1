"""A cluster whose guests have snapshots, for tests of what is known of them and what removes them."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.fleet_events import Place
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import fact_store, inventory_store, snapshot_store
from nanny_ops.control.fleet.store.fact_store import Fact
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.snapshots import snapshot_update
from nanny_ops.protocol.patch_report import PatchReport, Protection
from nanny_ops.protocol.pve.guest import Snapshot as Listed
from nanny_ops.protocol.snapshot import SnapshotRow, description
from nanny_ops.protocol.text.clock import SECOND, stamp
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM

OTHER_TEAM = "team-9"


class Site:
    """The cluster of two nodes, whose agents remove snapshots, and time that a test lets pass."""

    def __init__(self, database: Database, now: datetime) -> None:
        """Build it."""
        cluster_site.build(database, now)
        self.database, self.now, self.count = database, now, 0

    def write(self, work: Any) -> Any:
        """Do something in a transaction."""
        return self.database.write_now(work)

    def patch(
        self, vmid: int = 100, outcome: str = "ok", status: str = "", agent: str = "a1",
        told: PatchReport | None = None, **asked: Any,
    ) -> str:  # fmt: skip
        """End a patch of a guest, with a snapshot that it has just made unless told otherwise; return its id."""
        self.count += 1
        at, status = self.now, status or ("completed" if outcome == "ok" else "failed")
        done = StoredOrder(
            f"patch-{self.count}", TEAM, agent, "patch", status, f"lxc:{vmid}", {"mode": "apply", **asked}, "u", at, at,
            at + 3600 * SECOND, outcome=outcome if status in ("completed", "failed") else None, vmid=vmid,
        )  # fmt: skip
        self.write(lambda tx: order_store.add(tx, done))
        if status in ("completed", "failed"):
            self.tell(done, told or self.report())
        return done.id

    def copy(self, key: str, vmid: int = 100, **fields: Any) -> snapshot_store.Snapshot:
        """Store or replace a row; by default a snapshot that has just been made, and whose name is its id."""
        usual = {"team_id": TEAM, "scope": "c1", "kind": "snapshot", "name": key, "agent_id": "a1", "state": "kept"}
        usual |= {"state_at": self.now, "created_at": self.now}
        row = snapshot_store.Snapshot(id=key, target=f"lxc:{vmid}", vmid=vmid, **usual | fields)
        self.write(lambda tx: snapshot_store.put(tx, row, known=bool(snapshot_store.find(tx, key, [row.team_id]))))
        return row

    def add_other_team(self) -> None:
        """Add the team ``OTHER_TEAM``, which has nothing yet."""
        self.write(lambda tx: team_store.add(tx, OTHER_TEAM, "other", self.now))

    def add_twin(self, **fields: Any) -> None:
        """Add a guest 100 on a node pve1 of the cluster c2."""
        twin = cluster_site.guest(100, "twin", "pve1", self.now, id="twin", scope="c2", cluster_pk=None, **fields)
        self.write(lambda tx: inventory_store.add_guests(tx, [twin]))

    def report(self, **more: Any) -> PatchReport:
        """Return what a patch tells that has made a snapshot."""
        made = {
            "kind": "snapshot",
            "name": f"nanny-{self.count}",
            "made_at": stamp(self.now),
            "ours": True,
            "upid": "U",
        }
        return PatchReport(protection=Protection(**{**made, **more}))

    def tell(self, operation: StoredOrder, report: PatchReport | None) -> None:
        """Take a report of an operation."""
        self.write(lambda tx: snapshot_update.remember_snapshots(tx, operation, report, self.now))

    def operation(self, key: str) -> StoredOrder:
        """Return an operation of any kind."""
        found = self.database.read_now(lambda tx: order_store.find(tx, key))
        assert found is not None
        return found

    def lists(self, vmid: int, *names: str, maker: str = "", agent: str = "a1", **more: Any) -> None:
        """Have an agent tell which snapshots a guest has now."""
        at = self.now
        text = description(maker) + "\n" if maker else ""
        listed = {name: Listed(name=name, at=int(at.timestamp()), description=text, **more) for name in names}
        body = {"snapshots": [vars(one) for one in listed.values()]}
        self.write(lambda tx: inventory_store.mark_guests(tx, [f"guest-{vmid}"], body=body, reported_by=agent))
        line = Fact(agent, "guest.snapshots", "", TEAM, "c1", "ok", "api", "", "", at, at)
        self.write(lambda tx: fact_store.put(tx, [line]))
        read = snapshot.Reading(vmid=vmid, kind="lxc", name="web1", snapshots=list(listed.values()), at=at)
        place = Place(TEAM, "c1", "c1", "lab")
        self.write(lambda tx: snapshot.reconcile(tx, place, agent, [read], self.now))

    def rows(self, who: Person = PERSON, states: Sequence[str] = (), **wanted: Any) -> list[SnapshotRow]:
        """Return what people see, the newest first."""
        asked = snapshot_store.Filter(states=states, **wanted)
        return self.database.read_now(lambda tx: snapshot.page(tx, who, asked, 100, 0, self.now))[0]

    def one(self, **wanted: Any) -> SnapshotRow:
        """Return the only one there is."""
        [found] = self.rows(**wanted)
        return found

    def wait(self, **time: float) -> None:
        """Let time pass."""
        self.now += timedelta(**time)
