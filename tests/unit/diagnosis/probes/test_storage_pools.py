"""Pools of the node."""

from tests.diagnosis_faults.replay import CONTAINER, MACHINE, replay


def test_a_full_pool_is_no_cause_for_a_guest_on_another_storage() -> None:
    assert replay(CONTAINER, {"^lvs": "  pve,data,twi-aotz--,100.00,9.00"}).rows("thin_pool") == []


def test_a_spare_and_a_scrub_are_no_fault() -> None:
    text = (
        "  pool: tank\n state: ONLINE\n  scan: scrub in progress\n\t/dev/sda ONLINE 0 0 0\n\tspares\n\t/dev/sdb AVAIL\n"
        "errors: No known data errors\n"
    )
    assert "ZFS pools: tank ONLINE" in replay(MACHINE, {"^zpool": text}).diagnosis.healthy


def test_a_pool_whose_data_errors_are_unknown_is_not_healthy() -> None:
    listed = {"/cluster/status": "[]", "disks/zfs": '[{"name": "tank", "health": "ONLINE"}]'}
    for outputs in ({"^zpool": "  pool: tank\n state: ONLINE\n"}, listed):
        diagnosis = replay(MACHINE, outputs).diagnosis
        assert "ZFS" not in str(diagnosis.healthy)
        assert "tank has data errors" in str(diagnosis.unchecked)


def test_errors_of_a_group_and_a_lost_spare_are_device_errors() -> None:
    for lines in ("\t  raidz1-0 ONLINE 0 0 42\n\t    /dev/sda ONLINE 0 0 0", "\tspares\n\t  /dev/sdb UNAVAIL"):
        text = f"  pool: tank\n state: ONLINE\n{lines}\nerrors: No known data errors\n"
        assert replay(MACHINE, {"^zpool": text}).causes == ["zfs-device-errors"]


def test_a_thin_pool_is_healthy_only_if_its_attributes_say_so() -> None:
    for fields, causes, healthy in (
        ("twi-aotz--,61.20,8.40", [], True),
        ("twi-cotzM-,61.20,88.40", ["thin-pool-broken"], False),
        ("twi-aotzF-,,", ["thin-pool-broken"], False),
        ("twi-aotzD-,94.00,8.40", ["thin-pool-full"], False),
        ("twi---tz--,,", [], False),
    ):
        played = replay(MACHINE, {"^lvs": f"  pve,data,{fields}\n"})
        assert played.causes == causes, fields
        assert ("thin pools" in str(played.diagnosis.healthy)) == healthy, fields
        assert "pve/data" in str(played.diagnosis), fields
