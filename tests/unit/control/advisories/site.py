"""A node with guests whose packages are known, and the matching of a control plane."""

import asyncio
import io
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories import target
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Delivery, Refresher
from nanny_ops.control.advisories.store.exposure_store import TotalFilter
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.advisory import exposures
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import package_set_store, patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.holds import update_supply
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.cve import CveFinding, CveRow, CveTarget
from nanny_ops.protocol.installed import InstalledPackage
from tests.unit.control.fleet.site import Site

TEAM = team_store.DEFAULT
OPERATOR = Person("user-1", "op@example.com", "", False, {TEAM: "operator"})
A, B, C, D, E = (f"CVE-2099-000{number}" for number in range(1, 6))


def package(name: str, version: str, source: str = "", origin: str = "Debian", module: str = "") -> InstalledPackage:
    """Return a package; ``source`` is a name, and may be followed by its version."""
    source, _, source_version = source.partition(" ")
    return InstalledPackage(name, version, "amd64", source or name, source_version or version, module, origin)


def put_packages(
    tx: Tx, name: str, packages: Sequence[InstalledPackage], now: datetime, system: str = "debian 12", **more: Any
) -> None:
    """Store what a check of the host or guest with this name has found."""
    rows = {one.row.name: one.row for one in target.of_teams(tx, [TEAM])}
    row, agent_id = rows[name], rows[rows[name].node].id
    key = package_set_store.put(tx, *system.split(), "amd64", "apt", packages, now)
    body = fleet_installed.body(key, now, system=system, **more)
    patch_status_store.put(tx, PatchStatus(row.scope, row.target, TEAM, now, "patch-0", agent_id, now, "", body))


class CveSite:
    """The node pve1 with the containers g100 and g101 and the VM g200."""

    def __init__(self, database: Database, now: datetime, folder: Path) -> None:
        self.database, self.now = database, now
        self.fleet = Site(database, now, ["pve1"])
        for vmid, kind in ((100, "lxc"), (101, "lxc"), (200, "qemu")):
            self.fleet.add(vmid, "pve1", kind=kind)
        self.fleet.says("pve1")
        self.ids = {one.row.name: one.row.id for one in database.read_now(lambda tx: target.of_teams(tx, [TEAM]))}
        self.matcher = Matcher(database, update_supply, lambda: self.now)
        self.refresher = Refresher(database, Settings(data_dir=folder), lambda: self.now)

    def load(self, name: str, content: bytes, **how: Any) -> None:
        delivery = Delivery(**{"source": "test", "fetched_at": self.now, **how})
        asyncio.run(self.refresher.take(feed_catalogue.named(name), io.BytesIO(content), delivery))
        self.match()

    def check(self, name: str, *packages: InstalledPackage, **more: Any) -> None:
        self.database.write_now(lambda tx: put_packages(tx, name, packages, self.now, **more))
        self.match()

    def match(self) -> None:
        asyncio.run(self.matcher.run())

    def of(self, name: str, *, everything: bool = True) -> tuple[CveTarget, list[CveFinding]]:
        key = self.ids[name]
        return self.database.read_now(
            lambda tx: advisory_query.of_target(tx, OPERATOR, key, self.now, everything=everything)
        )

    def states(self, name: str, *, everything: bool = True) -> dict[str, str]:
        """Return the states on a target, by CVE."""
        return {one.cve: one.state for one in self.of(name, everything=everything)[1]}

    def shown(self, cve: str) -> dict[str, CveFinding]:
        """Return the findings of a CVE, by the name of the target."""
        _, found = self.database.read_now(lambda tx: advisory_query.show(tx, OPERATOR, cve, self.now))
        return {one.name: one for one in found}

    def listed(self, **wanted: Any) -> list[CveRow]:
        return self.database.read_now(lambda tx: advisory_query.page(tx, OPERATOR, TotalFilter(**wanted), 500, 0))[0]

    def warnings(self) -> str:
        return " ".join(self.database.read_now(lambda tx: advisory_query.coverage(tx, OPERATOR, self.now)).warnings)

    def history(self) -> list[Any]:
        return self.database.read_now(lambda tx: tx.connection.execute(exposures.select().order_by("seq")).all())
