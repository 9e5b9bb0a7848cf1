"""Recent changes are those of the target and its node."""

from datetime import timedelta
from typing import Any

from nanny_ops.control.events import fleet_events
from nanny_ops.control.investigations import context
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.investigations.site import Site


async def test_only_relevant_changes_are_in_the_diagnosis(site: Site) -> None:
    def happen(kind: str, target: str, detail: dict[str, Any], cluster: str = "c1", days: int = 0) -> None:
        place, at = fleet_events.Place(TEAM, cluster, cluster, ""), site.now - timedelta(days=days)
        site.write(
            lambda tx: fleet_events.emit(tx, place, [fleet_events.Change(kind, target, node="pve1", detail=detail)], at)
        )

    happen("guest.started", "lxc/100", {}, days=8)
    happen("guest.started", "lxc/100", {}, cluster="other")
    happen("guest.started", "lxc/101", {})
    happen("patch.ended", "lxc/100", {"mode": "dry-run", "outcome": "ok"})
    happen("reboot.ended", "node/pve1", {"outcome": "ok"}, days=2)
    happen("guest.migrated", "lxc/100", {"from": "pve2", "to": "pve1"}, days=1)
    happen("guest.resized", "lxc/100", {"memory_mb": {"from": 4096, "to": 512}})
    ended = await site.run(site.place(vmid=100))
    assert ended.diagnosis.recent_changes == [
        "2026-01-31 02:00 UTC lxc/100: resized memory_mb from 4096 to 512",
        "2026-01-30 02:00 UTC lxc/100: migrated from pve2 to pve1",
        "2026-01-29 02:00 UTC node/pve1: reboot ok",
    ]
    assert "node/pve1: reboot ok" in [entry.text for entry in ended.diagnosis.timeline]
    assert "2026-01-30 02:00 UTC lxc/100: migrated from pve2 to pve1" in ended.resolution


def test_a_patch_that_broke_its_guest_is_not_listed_as_ok(site: Site) -> None:
    ends = [{"outcome": "ok", "verdict": level} for level in ("success", "degraded", "unknown")]
    changes = [fleet_events.Change("patch.ended", "lxc/100", node="pve1", detail=detail) for detail in ends]
    site.write(lambda tx: fleet_events.emit(tx, fleet_events.Place(TEAM, "c1", "c1", ""), changes, site.now))
    order = site.transcript(site.place(vmid=100)).order
    lines = site.write(lambda tx: context.recent_changes(tx, order, site.now))
    assert [line.partition("lxc/100: ")[2] for line in lines] == [
        "patch ended, health unknown",
        "patch failed the health check",
        "patch ok",
    ]


def test_facts_have_their_age(site: Site) -> None:
    operation = site.transcript(site.place(vmid=100)).order
    facts = site.write(lambda tx: context.system_context(tx, operation, site.now + timedelta(minutes=2)))["facts"]
    assert (facts["name"], facts["age_seconds"]) == ("web1", 120)
