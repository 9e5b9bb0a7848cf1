"""A guest that nanny-ops cannot patch is no gap in the coverage."""

from sqlalchemy import update

from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories import target
from nanny_ops.control.db.tables.proxmox import guests
from tests.fakes import advisory_feeds as feeds
from tests.unit.control.advisories.site import OPERATOR, A, CveSite


def test_it_is_counted_apart_from_the_unknown(site: CveSite) -> None:
    site.load("debian", feeds.debian({"openssl": {A: feeds.fixed("3.0.2-1")}}))
    before = site.database.read_now(lambda tx: advisory_query.coverage(tx, OPERATOR, site.now))
    site.database.write_now(lambda tx: tx.connection.execute(update(guests).filter_by(vmid=100).values(ostype="nixos")))
    after = site.database.read_now(lambda tx: advisory_query.coverage(tx, OPERATOR, site.now))
    assert after.targets == {"unknown": before.targets["unknown"] - 1}
    assert after.left_alone == before.left_alone + 1
    assert "NixOS" in site.of("g100")[0].why


def test_its_last_check_ends_when_a_node_first_reports_its_entry_point(site: CveSite) -> None:
    site.check("g100")
    site.check("g101")
    report = site.fleet.report("pve1")
    for body in report["lxc"]:
        body["has_entrypoint"] = body["vmid"] == 100
    site.fleet.says("pve1", report)
    kept = {one.row.name: one.kept for one in site.database.read_now(lambda tx: target.of_teams(tx, OPERATOR.teams))}
    assert kept["g100"].looked_at is None
    assert kept["g101"].looked_at is not None
