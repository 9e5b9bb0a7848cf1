"""In the data that each release left behind, every target skips the same versions as release 0.9.0 did.

The expected names are what the code of 0.9.0 answered on the same archives.
"""

from contextlib import closing
from pathlib import Path

import pytest
from sqlalchemy import Text, cast, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.schedule import schedules
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import skips
from nanny_ops.control.migrations import steps as migration_steps
from tests.unit.control.db.test_released_data import data_of

pytestmark = pytest.mark.safeguard

#: Release -> what a guest without a failure of its own skips, and what each target with a history skips.
SKIPPED = {
    "0.4.0": ("docker-ce shop", dict.fromkeys(("db1", "cache1", "wiki1"), "docker-ce shop")),
    "0.5.0": ("app:demo-notes demo-shop", dict.fromkeys(("web1", "db1"), "app:demo-notes demo-shop")),
    "0.6.0": (
        "libshop1",
        {"shop": "libshop1", "forum": "forum libshop1", "site": "libshop1 libsite0 libsite1 libsite2"},
    ),
    "0.7.0": ("press-reader till-reader", {"shop": "press-reader", "blog": "press-data press-reader till-reader"}),
    "0.8.0": ("", {"pve1": "proxmox-kernel-6.14 pve-manager", "shop": "shop", "blog": "", "wiki": "", "nas": "shares"}),
    "0.9.0": (
        "libsearch shop",
        dict.fromkeys(("shop", "wiki", "blog"), "libsearch shop")
        | {"forum": "libforum0 libforum1 libforum2 libsearch shop"},
    ),
}
#: The suspects that a test had confirmed, and those that a user had released.
CONFIRMED = {"0.4.0": ["shop"], "0.6.0": ["libshop1"], "0.9.0": ["shop"]}
RELEASED = {"0.4.0": ["wiki"], "0.6.0": ["libsite3"]}


@pytest.mark.parametrize("version", SKIPPED)
def test_the_holds_and_their_evidence_survive(version: str, tmp_path: Path) -> None:
    def check(tx: Tx) -> None:
        team_id = tx.connection.scalars(select(upkeep.c.team_id).distinct()).one()
        team = skips.Team(tx, team_id)
        histories = team.suspects.histories

        def skipped(place: TargetId) -> str:
            return " ".join(name for name, _ in team.of(place).among(sorted(team.suspects.versions)))

        by_name = {own.name: skipped(place) for place, own in histories.items()}
        assert (skipped(TargetId("other", "lxc:999")), by_name) == SKIPPED[version]
        assert [name for own in histories.values() for name, _ in own.versions.confirmed] == CONFIRMED.get(version, [])
        assert [name for own in histories.values() for name, _ in own.released] == RELEASED.get(version, [])
        assert target_details.of_team(tx, team_id).keys() >= histories.keys()

    with closing(data_of(version, tmp_path)) as database:
        migration_steps.upgrade(database)
        database.read_now(check)


def test_the_lists_of_versions_and_the_removed_options_are_gone(tmp_path: Path) -> None:
    rollouts = operations.c.kind == "rollout"
    queries = {
        '"pools"': select(cast(upkeep.c.body, Text)),
        '"max_rollbacks"': select(cast(schedules.c.request, Text)),
        '"auto_downgrade"': select(cast(operations.c.request, Text)).where(rollouts),
    }

    def stored(tx: Tx) -> list[str]:
        return [key for key, query in queries.items() if key in "".join(tx.connection.scalars(query))]

    with closing(data_of("0.9.0", tmp_path)) as database:
        assert database.read_now(stored) == list(queries)
        migration_steps.upgrade(database)
        assert database.read_now(stored) == []
