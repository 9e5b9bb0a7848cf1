"""Each version that release 0.9.0 has held or released stays so, and its rows follow the target."""

import json
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import release as suspect_release
from nanny_ops.control.holds.suspects import Suspects
from nanny_ops.control.losses import copies
from nanny_ops.control.losses import store as loss_store
from nanny_ops.control.support import secret_box
from tests.fakes.simulated_fleet import TEAM
from tests.unit.control.migrations.site import upgrade_from

pytestmark = pytest.mark.safeguard

BEFORE = "0069"
PLACE, OTHER = TargetId("c", "host:old"), TargetId("c", "lxc:101")
A, B, C, D = VERSIONS = [(name, str(number)) for number, name in enumerate("abcd")]


def pool(**fields: Any) -> dict[str, Any]:
    return {"sources": [[one] for one in VERSIONS], **fields}


def upgraded(database: Database, **stored: Any) -> FailureHistory:
    status = PatchStatus(*PLACE, TEAM, body={"setback": {"order_id": "op", "name": "web", **stored}})
    database.write_now(lambda tx: patch_status_store.put(tx, status))
    upgrade_from(database, BEFORE)
    return database.read_now(lambda tx: failure_history.at(tx, PLACE))


def skipped(database: Database, place: TargetId) -> list[tuple[str, str]]:
    return database.read_now(lambda tx: Suspects(tx, TEAM, ()).on(place, VERSIONS))


@pytest.mark.parametrize(
    ("stored", "here", "elsewhere"),
    [
        ({"search": {"pools": [pool(lead=[A], evidence="strong")]}}, [A], [A]),
        ({"search": {"pools": [pool(lead=[A], evidence="weak")]}}, [A], []),
        ({"search": {"pools": [pool()]}}, [A, B], []),
        ({"search": {"pools": [pool(stalled=[[C, D]])]}}, [C, D], []),
        ({"search": {"pools": [pool()], "limits": {"has_intake": True}}}, [A, B, C], []),
        ({"search": {"pools": [pool()], "failures": 4}}, VERSIONS, []),
        ({"search": {"pools": [], "found": [A], "doubted": [B], "freed": [C]}}, [A, B], [A, B]),
        ({"search": {"pools": [], "found": [A, B]}, "allowed": [A], "refused_here": [B]}, [B], [A]),
        ({"search": {"pools": [], "once_proven": [A]}, "released": [A]}, [], []),
        ({"accepted": [A], "undone": [B, C], "downgraded": [C]}, [A, B, C], [A]),
    ],
)
def test_the_same_versions_are_skipped(database: Database, stored: dict[str, Any], here: list, elsewhere: list) -> None:
    upgraded(database, **stored)
    assert (skipped(database, PLACE), skipped(database, OTHER)) == (here, elsewhere)
    assert database.read_now(lambda tx: patch_status_store.find(tx, *PLACE)).body["setback"].keys().isdisjoint(stored)


def test_the_evidence_is_kept_and_a_clone_without_network_confirms_nothing(database: Database) -> None:
    search = {"pools": [], "found": [A, B, C], "proven": [A], "once_proven": [D], "inseparable": [[B, C]]}
    own = upgraded(
        database, search=search, guilty=[B, C], guilty_on_clone=[C], released=[D], undone=[A], downgraded=[A]
    )
    assert [own.proof_of(one) for one in VERSIONS] == ["guest", "guest", "suspected", "guest"]
    assert (own.released, own.downgraded, own.versions.group_of(B)) == ([D], [A], [B, C])


def test_a_release_from_before_the_upgrade_can_be_undone(database: Database, now: datetime) -> None:
    after = {"order_id": "op", "name": "web", "search": {"pools": []}, "released": [A]}
    change = {"place": PLACE, "before": {"order_id": "op", "search": {"pools": [], "found": [A]}}, "after": after}
    content = json.dumps({"id": "x", "team_id": TEAM, "name": "a 0", "changes": [change]}).encode()

    def keep(tx: Tx) -> None:
        sealed = secret_box.seal(tx, copies.PURPOSE, "k", content)
        loss_store.put(tx, loss_store.Row("k", TEAM, "suspect", "a 0", now, sealed))

    database.write_now(keep)
    assert upgraded(database, **after).held == []
    database.write_now(
        lambda tx: suspect_release.take_back(tx, TEAM, copies._open(tx, loss_store.get(tx, "k", [TEAM], now)).changes)
    )
    assert skipped(database, PLACE) == [A]


def test_the_rows_follow_their_target_into_a_cluster_and_to_a_new_agent(database: Database) -> None:
    upgraded(database, undone=[A])
    database.write_now(lambda tx: patch_status_store.rescope(tx, "c", "cluster"))
    database.write_now(lambda tx: patch_status_store.inherit(tx, "old", "new"))
    assert skipped(database, TargetId("cluster", "host:new")) == [A]
    assert skipped(database, PLACE) == []
