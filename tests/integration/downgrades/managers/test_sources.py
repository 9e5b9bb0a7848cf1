"""Software whose repository no longer offers it has lost its source of updates."""

import pytest

from tests.integration.downgrades.managers.guest import RPM, Guest, each
from tests.integration.downgrades.managers.packages import Package

pytestmark = pytest.mark.lxc


def warnings(guest: Guest) -> dict[str, str]:
    done = guest.patch("--dry-run")
    assert done.code == 0, done.stdout
    return {caution.code: caution.subject for caution in done.notes.cautions}


@each()
def test_a_package_that_no_repository_offers_is_a_fault_until_it_is_held(guest: Guest) -> None:
    guest.install(Package("shop", 1), Package("other", 1))
    assert warnings(guest) == {}
    guest.withdraw("shop")
    assert warnings(guest) == {"repository_missing": "shop"}
    guest.sh(f"{guest.manager.hold} shop")
    assert warnings(guest) == {"not_checked": "shop (in no repository)"}


@each(*RPM)
def test_only_a_library_that_came_as_a_dependency_is_a_leftover(guest: Guest) -> None:
    guest.offer(Package("libold", 1), Package("runtime", 1))
    guest.install(Package("libreoffice", 1, needs={"libold": 1, "runtime": 1}), Package("kernelcare", 1))
    guest.withdraw("libold")
    assert warnings(guest) == {}
    guest.withdraw("libreoffice", "kernelcare", "runtime")
    assert warnings(guest) == {"repository_missing": "kernelcare, libreoffice, runtime"}
