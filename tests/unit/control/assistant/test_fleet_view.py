from nanny_ops.control.assistant.fleet_view import GIB
from nanny_ops.control.db.tables.proxmox import guests
from tests.unit.control.assistant.site import Site


def test_days_without_a_summary_count_but_not_those_of_an_earlier_guest(site: Site) -> None:
    site.record("lxc/101", summarized=False, cpu=0.001, cpus=4, mem=GIB)
    assert site.call("idle_guests").subjects == ["web1"]
    site.change(guests, "web1", created_at=site.now)
    assert site.call("idle_guests").status == "insufficient_data"


def test_each_reference_names_one_target(site: Site) -> None:
    site.add_standalone()
    assert site.view(lambda view: [view.find(target.ref) == [target] for target in view.targets]) == [True] * 11
