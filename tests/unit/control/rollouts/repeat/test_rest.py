"""After its rollback a guest gets only the unsuspected updates that a downgrade can undo."""

from dataclasses import replace

import pytest

from nanny_ops.control.failures.interface import SuspectRanking
from nanny_ops.control.rollouts.repeat import rest
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.patch import PackageChange
from tests.unit.control.rollouts.stored_run import Evidence, Orders, having, target

pytestmark = pytest.mark.safeguard
VERSIONS = [(name, "2") for name in ("app", "tls", "vim")]
NAMED, GUESSED = SuspectRanking(VERSIONS, 1, "named", 0), SuspectRanking(VERSIONS, 3, "untested", 0)
FAILED = target("failed")


@pytest.mark.parametrize(
    ("guest", "ranking", "held", "reversible", "now", "later"),
    [
        (FAILED, NAMED, "app", "app tls vim", "tls vim", ""),
        (FAILED, NAMED, "", "app tls vim", "tls vim", "app"),
        (FAILED, replace(NAMED, count=2), "", "app tls vim", "vim", "app tls"),
        (FAILED, NAMED, "app", "vim", "vim", "tls"),
        (FAILED, NAMED, "app", None, "", "tls vim"),
        (FAILED, GUESSED, "", "tls vim", "tls vim", "app"),
        (FAILED, GUESSED, "", "app tls vim", "", "app tls vim"),
        (target("loss"), GUESSED, "tls", "app tls vim", "app vim", ""),
        (having(FAILED, failed_check="reboot", reboot="reboot"), NAMED, "app", "tls vim", "", "tls vim"),
        (having(FAILED, undo="undo"), NAMED, "app", "tls vim", "tls", "vim"),
        (target("failed passed"), NAMED, "app", "vim", "vim", "tls"),
        (target("passed failed"), NAMED, "app", "vim", "", ""),
    ],
)
def test_an_update_is_installed_now_only_if_it_is_reversible_and_neither_held_nor_suspected(
    orders: Orders,
    evidence: Evidence,
    guest: Target,
    ranking: SuspectRanking,
    held: str,
    reversible: str | None,
    now: str,
    later: str,
) -> None:
    evidence.changes = [PackageChange(name=name, version=version) for name, version in VERSIONS]
    evidence.ranking, evidence.held = ranking, set(held.split())
    orders.add("p0", {} if reversible is None else {"remedies": {"reversible": reversible.split()}})
    orders.add("undo", {"remedies": {"reversible": ["tls"]}})
    assert rest.of(orders.run(), guest)[:2] == (set(now.split()), set(later.split()))


def test_new_and_removed_packages_are_no_updates_of_their_own(orders: Orders, evidence: Evidence) -> None:
    evidence.changes += [PackageChange(name=action, version="2", action=action) for action in ("install", "remove")]
    orders.add("p0", {"remedies": {"reversible": ["vim", "install", "remove"]}})
    assert rest.of(orders.run(), FAILED) == ({"vim"}, set(), {"app", "vim", "install"})


@pytest.mark.parametrize(
    ("later", "tried", "has_none_left"),
    [("vim", "vim image:a", True), ("image:b vim", "image:a image:b vim", False), ("", "vim", False)],
)
def test_no_image_is_left_only_if_some_were_tried_and_all_of_them_are_held(
    later: str, tried: str, has_none_left: bool
) -> None:
    assert rest.Rest(set(), set(later.split()), set(tried.split())).has_none_left(is_image) is has_none_left
