"""From the API's words about guests to the wire's."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nanny_ops.machine.proxmox import guest
from nanny_ops.protocol.snapshot import backup_note


@pytest.mark.rows("PVE-31")
def test_snapshots_omit_current_and_sort_oldest_first() -> None:
    found = guest.snapshots(
        [
            {"name": "b", "snaptime": 20, "parent": "a"},
            {"name": "current", "running": 1},
            {"name": "a", "snaptime": "10"},
        ]
    )
    assert [(one["name"], one["at"], one["parent"]) for one in found] == [("a", 10, ""), ("b", 20, "a")]


def test_the_newest_backup_of_each_guest() -> None:
    entries = [
        {"volid": "s:1", "vmid": 101, "ctime": 10, "size": 5, "content": "backup"},
        {"volid": "s:2", "vmid": "101", "ctime": 30, "size": 6, "content": "backup"},
        {"volid": "s:3", "vmid": 101, "ctime": 20, "content": "backup"},
        {"volid": "s:iso", "content": "iso", "ctime": 99},
        {"volid": "s:ours", "vmid": 101, "ctime": 40, "notes": backup_note("patch-1")},
        {"volid": "s:vm", "vmid": 101, "ctime": 50, "subtype": "qemu"},
    ]
    assert guest.newest_backups(entries) == {
        "101": {"last_at": 30, "last_volume": "s:2", "last_size": 6},
        "qemu/101": {"last_at": 50, "last_volume": "s:vm", "last_size": 0},
    }


def test_replication_by_guest() -> None:
    found = guest.replications(
        [{"id": "101-0", "guest": 101, "target": "pve2", "fail_count": 2, "error": "no route\n", "last_sync": 5}]
    )
    assert (found[101][0]["error"], found[101][0]["fail_count"], found[101][0]["disabled"]) == ("no route", 2, False)


def test_addresses_that_others_can_reach() -> None:
    texts = ("127.0.0.1", "::1", "fe80::1", "2001:db8::5", "192.0.2.5", "nonsense", "fd00::1%{{ 7 }}")
    ip = [{"ip-address": text} for text in texts]
    assert guest.addresses([{"name": "eth0", "ip-addresses": ip}, {"name": "lo"}]) == ["192.0.2.5", "2001:db8::5"]
    assert guest.addresses(None) == []


@pytest.mark.rows("PVE-11")
@pytest.mark.parametrize("text", ["web;prod", "prod,web", "web prod;web", ";prod;;web;"])
def test_tags_are_sorted_as_the_api_sorts_them(text: str) -> None:
    assert guest.tags(text) == "prod;web"


@settings(max_examples=50)
@given(st.none() | st.integers() | st.floats() | st.text(max_size=10))
def test_to_int_returns_a_non_negative_number_for_any_value(value: object) -> None:
    assert guest.to_int(value) >= 0


def test_an_unfinished_backup_on_a_backup_server_is_not_the_newest() -> None:
    whole = {"volid": "pbs:1", "vmid": 101, "ctime": 10, "format": "pbs-vm", "size": 5000}
    unfinished = whole | {"volid": "pbs:2", "ctime": 20, "size": 1}
    assert guest.newest_backups([whole, unfinished])["101"]["last_volume"] == "pbs:1"
    assert guest.newest_backups([unfinished]) == {}
