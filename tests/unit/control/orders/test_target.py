"""The target that an order names: the host, or a guest that exists and is of the kind that is named."""

from datetime import datetime

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import target as order_target
from nanny_ops.errors import Conflict, ValidationFailed
from tests.unit.control import cluster_site

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


def find(database: Database, vmid: str | int, lxc_id: str = "") -> order_target.Target:
    [agent] = database.read_now(lambda tx: agent_store.get_many(tx, ["a1"])).values()
    return database.read_now(lambda tx: order_target.find(tx, agent, vmid, lxc_id))


def test_target_kind_comes_from_the_inventory(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    assert find(database, "") == order_target.Target("host")
    assert [find(database, vmid).name for vmid in (100, "qemu-106", 999, "vm/999")] == [
        "lxc:100", "qemu:106", "lxc:999", "qemu:999",
    ]  # fmt: skip
    assert find(database, "", "lxc-100").guest is not None


def test_deleted_template_or_wrong_kind_guest_is_rejected(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    for vmid, why in ((103, "no longer exists"), (104, "is a template")):
        with pytest.raises(Conflict, match=why):
            find(database, vmid)
    with pytest.raises(ValidationFailed, match="is a virtual machine"):
        find(database, "lxc-106")
