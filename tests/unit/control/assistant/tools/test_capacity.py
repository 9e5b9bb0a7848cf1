from nanny_ops.control.assistant.fleet_view import GIB
from tests.unit.control.assistant.site import Site


def test_new_guests_fit_beside_what_is_assigned(known: Site) -> None:
    found = known.call("node_capacity", memory_gib=16)
    assert {row["name"]: row["fits"] for row in found.rows} == {"pve1": 1, "pve2": 3, "pve3": 3}
    assert (found.figures["assigned_gib"], found.figures["vcpus"]) == (47, 16)
    assert known.call("node_capacity", memory_gib=1, cores=17).figures["fits"] == 0


def test_a_shared_storage_counts_once(known: Site) -> None:
    assert [row["used_percent"] for row in known.call("storage_pools").rows] == [90, 50, 10, 10]


def test_a_forecast_ignores_an_outlier(site: Site) -> None:
    assert site.call("capacity_forecast").status == "insufficient_data"
    site.record("storage/pve2/local-lvm", disk=lambda day, slot: (990 if day == 5 else 865 + 5 * day) * GIB)
    [row] = site.call("capacity_forecast").rows
    assert (row["name"], row["gib_per_day"], row["days_to_full"]) == ("local-lvm on pve2", 5, 20)
