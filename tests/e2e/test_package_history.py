"""The exported package history of a real container agrees with its dpkg.log."""

import csv
import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from benchmarks._downgrades.guest import DEADLINE, Guest
from tests.e2e.site import Site
from tests.e2e.test_downgrade import RELEASE, SHOP, site, succeed

__all__ = ["site"]
pytestmark = [pytest.mark.lxc, pytest.mark.timeout(DEADLINE)]

#: A package, with its old and its new version.
Change = tuple[str, str, str]


def logged(guest: Guest) -> list[tuple[Change, datetime]]:
    """Return the changes in dpkg.log with their times; dpkg calls a downgrade an upgrade."""
    found = []
    for line in guest.sh("cat /var/log/dpkg.log").splitlines():
        day, time, action, *words = line.split()
        if action in ("install", "upgrade", "remove"):
            name, old, new = (word.replace("<none>", "") for word in words)
            found.append(
                ((name.partition(":")[0], old, new), datetime.fromisoformat(f"{day} {time}").replace(tzinfo=UTC))
            )
    return found


def installed(guest: Guest) -> dict[str, str]:
    return dict(line.split() for line in guest.sh(r"dpkg-query -W -f '${Package} ${Version}\n'").splitlines())


def change_of(row: dict[str, str]) -> Change:
    return row["package"], row["old_version"], row["new_version"]


def test_patches_downgrades_a_manual_update_and_a_rollback_match_the_log(site: Site, tmp_path: Path) -> None:
    vmid = site.post.vmid
    guest = Guest(site.container(vmid))
    guest.sh(f"{SHOP}: >/var/log/dpkg.log")
    succeed(site, f"patch {vmid} --dry-run")
    succeed(site, f"patch {vmid} --yes")
    succeed(site, f"patch downgrade {vmid} libtill-perl --yes")
    guest.sh(RELEASE, "3", "die;")
    assert "repaired by a downgrade" in succeed(site, f"patch {vmid} --yes", exit_code=9)

    # An update by hand, of which nanny-ops learns only at the end of a patch that changes the same package.
    guest.sh(RELEASE, "4", "1;")
    guest.sh("dpkg --install $REPOSITORY/shop-4.deb")
    guest.sh(RELEASE, "5", "1;")
    before_snapshot = installed(guest)
    succeed(site, f"patch {vmid} --yes", exit_code=9)  # the downgraded library is held
    snapshot = max(json.loads(succeed(site, "snapshot list --json")), key=lambda row: row["made_at"])

    log, before_rollback = logged(guest), installed(guest)  # the rollback takes the log back too
    succeed(site, f"snapshot rollback {snapshot['name']} --yes")
    guest.sh("await_boot")
    assert installed(guest) == before_snapshot
    succeed(site, f"patch {vmid} --dry-run")

    file = tmp_path / "packages.csv"
    succeed(site, f"patch list --packages --since 2020-01-01 --output {file}")
    rows = list(csv.DictReader(file.read_text("utf-8-sig").splitlines()))
    by_dpkg = [row for row in rows if row["source"] != "rollback"]
    assert sorted(map(change_of, by_dpkg)) == sorted(change for change, _ in log)
    undone = [(name, now, before_snapshot[name]) for name, now in before_rollback.items()]
    assert [change_of(row) for row in rows if row not in by_dpkg] == [one for one in undone if one[1] != one[2]]
    assert [(row["new_version"], row["action"], row["source"]) for row in rows if row["package"] == "shop"] == [
        ("1.0-2", "upgrade", "patch"),
        ("1.0-3", "upgrade", "patch"),
        ("1.0-2", "downgrade", "automatic_downgrade"),
        ("1.0-4", "upgrade", "other_tool"),
        ("1.0-5", "upgrade", "patch"),
        ("1.0-4", "downgrade", "rollback"),
    ]
    assert [row["source"] for row in rows if row["package"] == "libtill-perl"] == ["patch", "downgrade"]
    for row in by_dpkg:
        at, time = dict(log)[change_of(row)], datetime.fromisoformat(row["time"])
        if row["source"] == "other_tool":
            assert datetime.fromisoformat(row["changed_after"]) - timedelta(seconds=1) <= at <= time
            assert (row["task"], row["requester"]) == ("", "")
        else:
            assert abs(time - at) < timedelta(minutes=3)
            assert "@" in row["requester"]
    assert {row["target"] for row in rows} == {f"lxc:{vmid}"}
