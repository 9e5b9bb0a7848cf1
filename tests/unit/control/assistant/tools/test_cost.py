from nanny_ops.control.assistant.fleet_view import GIB
from tests.unit.control.assistant.site import Site


def test_there_is_no_cost_without_a_price(site: Site) -> None:
    assert site.call("cost_estimator").status == "insufficient_data"
    site.record_week()
    [advice] = site.call("guest_rightsizing").recommendations
    assert (advice.command, advice.monthly_saving) == ("pct set 101 --cores 1 --memory 1536", None)


def test_guests_nodes_and_new_sizes_are_priced(known: Site) -> None:
    assert known.call("cost_estimator", hours=1000).figures["cost"] == 16 * 20 + 47 * 5
    assert known.call("cost_estimator", kind="host", hours=100).figures["cost"] == 192
    assert known.call("cost_estimator", cores=2, memory_gib=4, hours=100).figures["cost"] == 6
    assert known.call("cost_estimator", shape="SERVER", hours=100).figures["cost"] == 64


def test_the_cheapest_shape_with_margins_is_chosen(site: Site) -> None:
    site.record_week()
    for name, rate, cores, memory in (("tight", 0.01, 1, "1024MB"), ("small", 0.02, 1, "2GB"), ("large", 0.1, 4, 8)):
        site.offer(name, "lxc_shape", rate, cpu_cores=cores, memory=memory)
    [advice] = site.call("guest_rightsizing").recommendations
    assert (advice.target, advice.proposed["option"]["name"]) == ("web1", "small")
    assert (advice.monthly_saving, advice.cost_change) == (58.4, -80)
    assert advice.rollback == "pct set 101 --cores 4 --memory 8192"


def test_memory_never_goes_below_what_is_in_use(site: Site) -> None:
    site.record("qemu/103", cpu=0.1, cpus=8, mem=GIB)
    [advice] = site.call("guest_rightsizing").recommendations
    assert advice.proposed == {"cores": 2, "memory_gib": 32, "vmid": 103, "needs_reboot": True}
