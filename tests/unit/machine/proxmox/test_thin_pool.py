"""A rollback needs room in every thin pool of the guest."""

from unittest.mock import Mock

import pytest

from nanny_ops.machine.proxmox import thin_pool
from nanny_ops.machine.proxmox.power import Guest

pytestmark = pytest.mark.safeguard
GIB = 1 << 30


@pytest.mark.parametrize(("used_gib", "is_forbidden"), [((1, 1), False), ((100, 1), True), ((1, 100), True)])
def test_one_full_pool_of_two_forbids_the_rollback(
    monkeypatch: pytest.MonkeyPatch, used_gib: tuple[int, int], is_forbidden: bool
) -> None:
    pools = [Mock(size=100 * GIB, used=used * GIB, has_metadata_for_rollback=True) for used in used_gib]
    monkeypatch.setattr(thin_pool, "pools_of", lambda *_: pools)
    monkeypatch.setattr(thin_pool, "autoextend_threshold", lambda: thin_pool.NO_THRESHOLD)
    assert bool(thin_pool.rollback_obstacle(Mock(), Guest("pve1", "lxc", 101))) is is_forbidden
