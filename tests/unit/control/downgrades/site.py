"""The node of web1 in the fixture ``fleet``. It answers orders over the API, as its agent would."""

from dataclasses import asdict, dataclass, field
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.orders import order_kind, parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.text.clock import stamp
from tests.support import careful
from tests.support.console_site import Reporter

WEB1 = {"agent_id": "a1", "vmid": 100}
SOURCES = {"acl": ["acl"], "nginx": ["nginx"], "openssl": ["libssl3", "openssl"]}
Record = dict[str, Any]


@dataclass
class Node:
    """Each source has the versions 1 and 2. The node suspects nginx, and then OpenSSL, which is a security fix."""

    http: Any
    now: datetime
    has: dict[str, int] = field(default_factory=lambda: dict.fromkeys(SOURCES, 1))
    newest: int = 2
    #: The source whose version 2 causes the symptom; any other word stands for a fault that no update has caused.
    guilty: str = ""
    #: The tie of nginx to the symptom; with ``named``, the log has direct evidence against nginx.
    why: str = "named"
    signal: str = "page"
    has_clients: bool = True
    #: Whether the health check of the patch sees the symptom, and cannot roll back.
    breaks_at_night: bool = False
    #: Whether a patch may restart the service that has failed; a protected service is never restarted.
    starts_failed: bool = True
    #: The source whose downgrade stops nginx, and the one that the node refuses.
    needed: str = ""
    declined: str = ""
    #: The jobs that use OpenSSL.
    jobs: tuple[str, ...] = ()
    has_mirror: bool = True
    manager: str = "apt"
    #: Fields of each replaced package.
    replaced: Record = field(default_factory=lambda: {"from_distribution": True})
    #: The sources that each update needs; None stands for an agent that does not report them.
    needs: dict[str, list[str]] | None = field(default_factory=dict)
    recent: dict[str, RecentUpdate] = field(default_factory=dict)
    #: The updates that the steps of a search have downgraded, and can install again.
    restorable: dict[str, RecentUpdate] = field(default_factory=dict)
    records: list[Record] = field(default_factory=list)

    def write(self, work: Any) -> Any:
        return self.http.app.state.control.database.write_now(work)

    def patch(self, **terms: Any) -> None:
        self.http.post("/api/patches", json=WEB1 | careful.policy(terms)).raise_for_status()
        self.work()

    def check(self) -> None:
        self.http.post("/api/patches", json=WEB1 | {"mode": "dry-run"}).raise_for_status()
        self.work()

    def monday(self, guilty: str = "") -> None:
        self.guilty = guilty
        self.patch()
        self.check()
        self.records.clear()

    def place(self, *packages: str, **fields: Any) -> Any:
        return self.http.post("/api/downgrades", json=WEB1 | {"packages": packages, **fields})

    def plan(self, *packages: str, **fields: Any) -> Any:
        return self.http.post("/api/downgrades/plan", json=WEB1 | {"packages": packages, **fields}).json()

    def downgrade(self, *packages: str, **fields: Any) -> Any:
        placed = self.place(*packages, **fields)
        assert placed.status_code == 201, placed.text
        self.work()
        return self.http.get(placed.headers["Location"]).json()

    def story(self) -> Story:
        found = self.write(lambda tx: target_details.of_team(tx, DEFAULT))
        return next((one.story for one in found.values() if one.story), Story())

    def advance(self) -> list[Record]:
        """Let the control plane take its step, and return the open orders."""
        self.write(lambda tx: parent.advance_due(tx, self.now))
        return [order_kind.record_of(one) for one in self.write(lambda tx: order_store.open_of(tx, "a1"))]

    def begin(self, record: Record) -> Any:
        ack = {"state": "running", "claim": "c", "amends": True}
        return self.http.post(f"/api/operations/{record['id']}/ack", json=ack)

    def work(self) -> None:
        while waiting := self.advance():
            record = waiting[0]
            assert self.begin(record).json()["proceed"]
            self.now += timedelta(seconds=5)
            self.records.append(record)
            Reporter(self.http).finish(record["id"], claim="c", **self.result(record))

    def result(self, record: Record) -> Record:
        if record["mode"] == "dry-run":
            pending = [one for source in SOURCES for one in self._changes(source, self.newest)]
            outcome, changes, report = "ok", pending, self._look(record)
        elif record["downgrade"] and record["downgrade"]["is_search_step"]:
            outcome, changes, report = self._step(record["downgrade"]["packages"], record["downgrade"]["restore"])
        else:
            outcome, changes, report = self._take_back(record) if record["downgrade"] else self._install(record)
        if self.starts_failed and record["restart_also"]:
            report["restarted"] = record["restart_also"]
        if record["protect"] != "none":
            report["protection"] = {"kind": "snapshot", "name": f"nanny-{self.now:%M%S}", "ours": True}
        rows = [
            InstalledPackage(name, str(self.has[source]), "all", source, origin="Debian").to_row()
            for source, names in SOURCES.items()
            for name in names
        ]
        report["installed"] = {"digest": "d", "count": len(rows), "rows": rows, "manager": self.manager}
        report["system"] = {"id": "debian", "version": "12"}
        report["recent_updates"] = [asdict(one) for one in self.recent.values()]
        return {"success": outcome == "ok", "outcome": outcome, "package_list": changes, "report": report}

    @property
    def _fails(self) -> bool:
        return bool(self.guilty) and self.has.get(self.guilty, 2) == 2

    def _changes(self, source: str, to: int) -> list[Record]:
        versions = {"old_version": str(self.has[source]), "version": str(to), "security": source == "openssl"}
        return [{"name": name, **versions} for name in SOURCES[source] if to != self.has[source]]

    def _install(self, record: Record) -> tuple[str, list[Record], Record]:
        done, left = [], []
        for source in SOURCES:
            changes = self._changes(source, self.newest)
            if source in record["exclude"] or source not in (record["only"] or SOURCES) or not self.has_mirror:
                left += [one | {"why": "excluded"} for one in changes]
            elif changes:
                packages = [ReplacedPackage(**one, **self.replaced) for one in changes]
                origin = {"patch_id": record["id"], "installed_at": stamp(self.now)}
                needs = None if self.needs is None else self.needs.get(source, [])
                self.recent[source] = RecentUpdate(source=source, packages=packages, needs=needs, **origin)
                self.has[source] = self.newest
                done += changes
        jobs = [{"service": name, "is_job": True, "packages": ["libssl3"]} for name in self.jobs]
        users = [{"service": "nginx.service", "packages": ["nginx", "libssl3"]}, *jobs]
        report = {"left": left, "service_updates": users, "reboot_required": False}
        if self.breaks_at_night and not record["only"]:
            return "unhealthy", done, report | _broken("nginx")
        running = [] if self.breaks_at_night else ["nginx.service"]
        return "ok", done, report | {"watch": {"result": "healthy"}, "boot_services": running}

    def _step(self, down: list[str], restore: list[str]) -> tuple[str, list[Record], Record]:
        if self.declined in down or not set(down) <= set(self.recent) or (restore and not self.has_mirror):
            return "refused", [], {}
        done = [one | {"action": "downgrade"} for name in down for one in self._changes(name, 1)]
        done += [one for name in restore for one in self._changes(name, 2)]
        self.restorable |= {source: self.recent.pop(source) for source in down}
        self.recent |= {source: self.restorable.pop(source) for source in restore if source in self.restorable}
        self.has |= dict.fromkeys(down, 1) | dict.fromkeys(restore, 2)
        return "ok", done, {"downgraded": [asdict(self.restorable[source]) for source in down]}

    def _take_back(self, record: Record) -> tuple[str, list[Record], Record]:
        sources = record["downgrade"]["packages"]
        if self.declined in sources:
            return "refused", [], {}
        done = [one | {"action": "downgrade"} for name in sources for one in self._changes(name, self.has[name] - 1)]
        if self.needed in sources and record["rollback"] == "auto":
            return "rolled_back", done, _broken(self.needed) | {"rolled_back": True, "service_changes": []}
        self.has |= {source: self.has[source] - 1 for source in sources}
        report = {"downgraded": [asdict(self.recent.pop(source)) for source in sources]}
        if self.needed in sources:
            return "unhealthy", done, report | _broken(self.needed)
        return "ok", done, report | {"watch": {"result": "healthy"}}

    def _look(self, record: Record) -> Record:
        probes = [_probed(one, fails=self._fails) for one in record["probes"]]
        if not record["regression_check"]:
            return {"probes": probes}
        suspects = [
            {"name": name, "version": "2", "source": source, "why": why, "is_installed": self.has[source] == 2}
            for source, name, why in (("nginx", "nginx", self.why), ("openssl", "libssl3", "library"))
        ]
        symptom = {
            "key": "cart",
            "signal": self.signal,
            "subject": "/cart",
            "text": "/cart fails.",
            "quote": "/usr/sbin/nginx: undefined symbol: cart_total" if self.why == "named" else "",
            "suspects": suspects,
        }
        if self.has_clients:
            symptom |= {"state": "fails" if self._fails else "ended", "last_at": stamp(self.now)}
        else:
            symptom["last_at"] = stamp(self.now - timedelta(hours=1))
        found = [symptom] if self.signal and not self.breaks_at_night else []
        tested = record["regression_check"].get("tested") or None
        if tested and symptom.get("state") == "ended":
            symptom["worked_at"] = stamp(self.now)
        check = {"patch_ids": ["patch-1"], "regressions": found, "tested": tested}
        return {"probes": probes, "regression_check": check}


def _probed(probe: Record, *, fails: bool) -> Record:
    result = {"name": probe["kind"], "stage": "before", "healthy": not fails}
    if url := probe.get("url"):
        result |= {"name": f"http {url}", "reason": f"{url} answered 502." if fails else ""}
    return result


def _broken(suspect: str) -> Record:
    loss = {"kind": "service", "name": "nginx.service", "how": "failed", "lost": True, "text": "nginx has failed"}
    return {
        "watch": {"result": "broken", "reason": "nginx has failed.", "lost": [loss]},
        "probes": [{"name": "services", "healthy": False}],
        "service_changes": [loss],
        "suspects": [{"name": suspect, "version": "2", "why": "unit"}],
    }
