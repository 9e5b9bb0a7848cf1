import pytest

from nanny_ops.control.db.tables.proxmox import guests
from tests.unit.control.assistant.site import Site


def test_guests_are_counted_by_kind_status_and_node(known: Site) -> None:
    found = known.call("inventory_search", kind="guest", group_by="node")
    assert found.summary == "6 guests (5 containers, 1 VM): 5 running, 1 stopped. By node: pve1 2, pve2 2, pve3 2."


def test_a_count_says_that_it_leaves_out_templates(site: Site) -> None:
    site.change(guests, "legacy", template=True)
    assert site.call("inventory_search", kind="lxc").summary == "4 containers: 4 running. Not counted: 1 template."


def test_one_guest_is_described(known: Site) -> None:
    found = known.call("inventory_search", targets=["103"], columns=["addresses"])
    assert found.summary == "db1 (VM 103 on pve1) is running, at 95% CPU and 87.5% memory."
    assert found.rows[0]["addresses"] == "192.0.2.103"


@pytest.mark.parametrize(
    ("setting", "names"),
    [
        ("privileged", "legacy"),
        ("protection", "web2"),
        ("guest_agent", "db1"),
        ("onboot", "web1 web2 db1"),
        ("lock", ""),
    ],
)
def test_config_check_finds_guests_by_setting(known: Site, setting: str, names: str) -> None:
    assert known.call("config_check", setting=setting).subjects == names.split()


@pytest.mark.parametrize(("pool", "names"), [("prod", {"web1", "web2"}), ("prod/shop", {"web2"})])
async def test_a_pool_includes_its_nested_pools(site: Site, pool: str, names: set[str]) -> None:
    pools = {"web1": "prod/blog", "web2": "prod/shop", "db1": "production-copy"}
    for name, own in pools.items():
        site.change(guests, name, pool=own, body={"pool": own})
    assert {row["name"] for row in site.call("inventory_search", pools=[pool]).rows} == names
    answer = await site.answer(f"Which guests are in the pool {pool}?")
    assert {name for name in pools if name in answer} == names
