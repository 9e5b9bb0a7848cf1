"""A year of weekly nights with bad versions and outages, and nobody at the console."""

import random
import re
from collections import Counter
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Database
from nanny_ops.control.failures.failure_history import MAX_FAILURES
from tests.fakes.packaged_fleet import PackagedFleet

BASE = ["libc6", "libssl", "libxml", "tzdata"]
PACKAGES = {
    "shop": [*BASE, "shop", "nginx"],
    "web1": [*BASE, "nginx"],
    "web2": [*BASE, "nginx"],
    "db": [*BASE, "postgres"],
    "files": [*BASE, "samba"],
    "old": [*BASE, "cms"],
    "vendor": BASE,
    "wiki": BASE,
    "media": [*BASE, "player"],
}
#: By week: a package, the guests that its new version breaks, and the weeks until the next version.
BAD = {
    1: ("shop", ("shop",), 9),
    6: ("libssl", tuple(name for name in PACKAGES if name not in {"files", "media", "wiki"}), 3),
    13: ("nginx", ("web1", "web2"), 4),
    14: ("postgres", ("db",), 6),
    20: ("libxml", ("old",), 8),
    27: ("player", ("media",), 2),
    33: ("cms", ("old",), 5),
    34: ("shop", ("shop",), 2),
    41: ("libc6", ("db", "vendor"), 3),
}
#: Weeks in which a node is cut off, and in which the control plane does not run.
SILENT, DOWN = {4: "pve1", 14: "pve2", 15: "pve2", 36: "pve1"}, {10, 21, 42}


def test_a_year_without_an_admin_leaves_all_healthy_guests_patched(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, PACKAGES, web1="service-web", web2="service-web", db="prod")
    guests, dice = fleet.guests, random.Random(40)
    guests["files"].has_snapshots = guests["media"].has_snapshots = guests["old"].names_suspects = False
    guests["wiki"].has_snapshots = False
    fleet.schedule()
    fixed_in: dict[str, int] = {}
    reports, unfixed = {}, Counter[tuple[str, str]]()
    for week in range(52):
        due = [name for name in sorted(fleet.newest) if fixed_in.get(name, -1) <= week]
        fleet.publish(*(name for name in due if fixed_in.get(name) == week or dice.random() < 0.3))
        if week in BAD:
            name, broken, weeks = BAD[week]
            fleet.publish(name, breaks=broken)
            fixed_in[name] = week + weeks
        fleet.silent = {SILENT[week]} if week in SILENT else set()
        guests["vendor"].has_dead_repository = 16 <= week < 30
        guests["wiki"].has_dead_repository = 22 <= week < 35  # its patches fail, and each leaves a backup
        if week in DOWN:
            fleet.now += timedelta(days=7)
            continue
        reports[week] = fleet.night()
        assert max(len(guest.kept) for guest in guests.values()) <= 2, f"week {week}: snapshots or backups pile up"
        waiting = {(guest, name) for guest, names in fleet.pending().items() for name in names if guest != "media"}
        unfixed = Counter({key: unfixed[key] + 1 for key in waiting if fixed_in.get(key[1], 0) <= week})
        assert max(unfixed.values(), default=0) <= MAX_FAILURES, f"week {week}: good updates wait: {unfixed}"

    assert "blocked" not in fleet.states()
    assert [name for name, guest in guests.items() if not guest.is_healthy] == ["media"]
    assert list(fleet.pending()) == ["media"]
    assert "later runs skip this system until it is repaired" in reports[27]
    assert all(re.search(r"media \(.*?\): [a-z ,]*skipped", text) for week, text in reports.items() if week > 27)
    for name, guest in guests.items():
        tries = Counter(version for patch in guest.rollbacks for version in guest.broken_by & set(patch.items()))
        # Where the agent names no suspect, finding the cause takes further tries.
        assert max(tries.values(), default=0) <= (1 if guest.names_suspects else MAX_FAILURES), name
    assert sum(len(guest.rollbacks) for guest in guests.values()) >= len(BAD) - 1
    # The backup of the guest that is still broken is its only way back.
    assert {name: len(guest.kept) for name, guest in guests.items() if guest.kept} == {"media": 1}
