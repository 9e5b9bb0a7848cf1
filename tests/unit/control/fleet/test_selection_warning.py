"""Values of a selection that nobody has."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.selection_warning import find
from nanny_ops.protocol.selection import Select
from tests.unit.control import cluster_site

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


def test_each_unknown_value_is_named_and_no_other(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    wanted = Select(tags=["WEB", "bd"], names=["web*", "mail*"], vmids=[100, 999], os=["Debian"], clusters=["lab"])
    unwanted = Select(pools=["shop", "Shop"], nodes=["pve3"])
    assert database.read_now(lambda tx: find(tx, cluster_site.TEAM, wanted, unwanted)) == [
        "No host or guest has the tag 'bd', so that selects nothing.",
        "No host or guest has the name 'mail*', so that selects nothing.",
        "No host or guest has the number '999', so that selects nothing.",
        "No host or guest has the pool 'Shop', so that excludes nothing. Did you mean 'shop'?",
    ]
