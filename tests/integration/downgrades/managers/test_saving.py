"""The scripts keep the distribution's own files, although the repository drops each superseded version."""

import os
import time

import pytest

from tests.integration.downgrades.managers.guest import RPM, SAVED, Guest, back, each
from tests.integration.downgrades.managers.packages import Package
from tests.support.machines.tree import tree_hash

pytestmark = pytest.mark.lxc


def whys(said) -> dict[str, str]:
    return {name: one.package.not_saved for name, one in said.notes.saved.items()}


@each()
def test_a_file_is_kept_while_it_is_offered_and_the_plan_names_the_others(guest: Guest) -> None:
    guest.install(*(Package(name, 1) for name in ("shop", "lib_Till", "late", "ca-certificates")))
    guest.offer(Package("shop", 2), Package("ca-certificates", 2))
    guest.offer(Package("lib_Till", 2), keeps_old=True)
    # apk fetches only the newest version of a name, and Alpine never offers two.
    first = {"shop": "unavailable", "lib_Till": "" if guest.manager.is_rpm else "unavailable"}
    first["ca-certificates"] = "unsupported"
    assert whys(plan := guest.patch("--dry-run", "--save-packages")) == first, plan.stdout
    assert guest.saved() == []
    done = guest.patch("--save-packages")
    assert (done.code, whys(done)) == (0, first), done.stdout
    assert [one for one in guest.saved() if one != "lib_Till 1"] == ["filesystem 1", "late 1", "lib_Till 2", "shop 2"]

    # The files outlast the guest's own transactions, its cleaning, and their 14 days.
    guest.install(Package("other", 1))
    guest.sh("dnf clean packages || zypper -n clean || :")
    for folder in (guest.root / SAVED).iterdir():
        os.utime(folder, (min(folder.stat().st_mtime, time.time() - 15 * 86_400),) * 2)
    guest.offer(Package("shop", 3), Package("late", 2))
    assert whys(guest.patch("--dry-run", "--save-packages")) == {"shop": "", "late": ""}
    assert "lib_Till 1" not in guest.saved()
    done = guest.patch("--save-packages")
    assert (done.code, whys(done)) == (0, {"shop": "", "late": ""}), done.stdout
    assert {("shop", guest.version(2)), ("late", guest.version(1))} <= done.notes.saved_files.keys()
    assert guest.sh("find /var/cache /var/tmp -name '*.rpm' -o -name '*.apk' | grep -v nanny-saved || :") == ""


@each()
def test_the_second_update_from_a_local_folder_can_be_downgraded(guest: Guest) -> None:
    guest.use_folder()
    guest.install(Package("shop", 1), Package("late", 1))
    guest.offer(Package("shop", 2))
    assert whys(guest.patch("--save-packages")) == {"shop": "unavailable"}
    guest.offer(Package("shop", 3), Package("late", 2))
    done = guest.patch("--save-packages")
    assert (done.code, whys(done)) == (0, {"shop": "", "late": ""}), done.stdout
    assert guest.patch(*back(done, "shop")).code == 0
    assert guest.revisions() == {"shop": "2", "late": "2"}
    assert len(list(guest.root.glob("usr/share/repository/**/shop-*"))) == 1  # the repository keeps its file


@each()
def test_only_an_update_of_the_distribution_within_its_series_is_its_own(guest: Guest) -> None:
    guest.install(Package("fix", 1, "3.2.1"), Package("series", 1, "3.2.1"), Package("wiki", 1, vendor="Wiki"))
    guest.offer(Package("fix", 1, "3.2.2"), Package("series", 1, "3.3.0"), Package("wiki", 1, "1.1", vendor="Wiki"))
    saved = guest.patch("--dry-run", "--save-packages").notes.saved
    found = {name for name, one in saved.items() if one.package.is_vendor_release}
    assert found == ({"series", "wiki"} if guest.manager.is_rpm else {"series"})  # apk has repositories, no vendors


@each()
def test_a_guest_without_protection_gets_no_release_of_a_vendor(guest: Guest) -> None:
    guest.install(Package("wiki", 1, vendor="Wiki"))
    guest.offer(Package("wiki", 2, vendor="Wiki"), description="wiki")
    done = guest.patch("--distribution-only")
    assert (done.code, done.changes, done.left) == (0, {}, {"wiki": "unprotected"}), done.stdout
    guest.install(Package("shop", 1))
    guest.withdraw("wiki")
    guest.offer(Package("shop", 2))
    assert list(guest.patch("--distribution-only").changes) == ["shop"]


@each(*RPM)
def test_a_rebuilt_package_of_the_same_version_is_not_taken_for_the_installed_one(guest: Guest) -> None:
    guest.install(Package("shop", 1, files={"/usr/share/shop": "installed"}))
    guest.offer(Package("shop", 1, files={"/usr/share/shop": "rebuilt"}), Package("shop", 2))
    done = guest.patch("--save-packages")
    assert (done.code, whys(done), "shop 1" in guest.saved()) == (0, {"shop": "not_fetched"}, False), done.stdout


@each()
def test_the_files_stay_within_their_limit_and_a_dry_run_writes_none(guest: Guest) -> None:
    guest.install(Package("small", 1, kib=10), Package("large", 1, kib=3000))
    volatile = ("proc", "sys", "dev", "run", "usr", "var/lib/rpm", "var/lib/zypp", "var/cache/dnf/packages.db")
    before = tree_hash(guest.root, volatile)
    assert guest.patch("--dry-run", "--save-packages").code == 0
    assert tree_hash(guest.root, volatile) == before
    assert guest.patch("--save-packages=500").code == 0
    assert guest.saved() == ["filesystem 1", "small 1"]
    assert guest.patch().code == 0
    assert (guest.root / SAVED).stat().st_mode & 0o777 == 0o700
