"""The packages that make a guest a database."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import package_set_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.rollouts import databases
from nanny_ops.protocol.installed import InstalledPackage

SERVERS = ["postgresql-15", "postgresql16-server", "postgresql-server", "mariadb-server", "redis-server", "valkey"]
OTHERS = ["postgresql-client-15", "libpq5", "mariadb-client", "python3-redis", "redis-tools", "mysql-common"]


@pytest.mark.parametrize("package", [*SERVERS, *OTHERS])
def test_only_a_server_counts(database: Database, now: datetime, package: str) -> None:
    target = Candidate("lxc", "lxc:100", "feedback", "pve1", (), None, None)

    def find(tx):
        key = package_set_store.put(tx, "debian", "12", "amd64", "apt", [InstalledPackage(package, "1")], now)
        status = PatchStatus(*target.place, "team", body=fleet_installed.body(key, now))
        return databases.among(tx, [target], {target.place: status})

    assert bool(database.write_now(find)) == (package in SERVERS)
