"""How much is saved, and for how long. With the real apt, and a small file system."""

import base64
import random
import subprocess

import pytest

from nanny_ops.machine.procedure.disk_space import SAVED_PACKAGES, STORAGE_FREE
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root
from tests.integration.downgrades.saved import Package, notes_in, shell, succeed, update

pytestmark = pytest.mark.lxc


def large(name: str, version: str, mib: int) -> Package:
    """Return a package of about that size, which cannot be packed any smaller."""
    text = base64.b64encode(random.Random(0).randbytes(mib << 20)).decode()
    return Package(name, version, {f"/opt/{name}": text}, fields=f"Installed-Size: {len(text) >> 10}\n")


def limit_cache(guest: Root, mib: int) -> None:
    cache = guest.path / "var/cache"
    options = f"remount,size={mib}m" if cache.is_mount() else f"size={mib}m"
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "cache", cache], check=True)


def earlier_set(guest: Root, name: str, mib: int, days: int) -> None:
    folder = f"{SAVED_PACKAGES}/{name}_1"
    shell(guest, f"mkdir -p {folder}; fallocate -l {mib}M {folder}/{name}_1.deb; touch -d '{days} days ago' {folder}")


def not_saved(guest: Root) -> dict[str, str]:
    return {note["name"]: note["why"] for note in notes_in(guest.printed, "not_saved")}


def sets(guest: Root) -> list[str]:
    return shell(guest, f"ls -A {SAVED_PACKAGES}").split()


def test_dry_run_and_result_name_what_is_not_saved(guest: Root) -> None:
    huge = Package("huge", "1", fields="Installed-Size: 400000\n")
    install(guest, huge, Package("small", "1"), Package("linux-image-generic", "1"))
    publish(guest, "vendor", [Package(name, "2") for name in ("huge", "small", "linux-image-generic")])
    limit_cache(guest, 1000)
    expected = {"huge": "no_room", "linux-image-generic": "unsupported"}

    (planned,) = succeed(guest, "--dry-run", "--save-packages")
    assert not_saved(guest) == expected
    assert not (guest.path / SAVED_PACKAGES[1:]).exists()

    (saved,) = succeed(guest, "--save-packages")
    assert not_saved(guest) == expected
    assert saved == planned | {"sha256": shell(guest, f"sha256sum {SAVED_PACKAGES}/small_1/small_1.deb")[:64]}
    assert [saved[key] for key in ("source", "old_version", "version", "origin")] == ["small", "1", "2", "vendor"]
    assert guest.version("huge") == "2"


def test_nothing_is_saved_without_the_option(guest: Root) -> None:
    install(guest, Package("app", "1"))
    publish(guest, "vendor", [Package("app", "2")])
    succeed(guest)
    assert not (guest.path / SAVED_PACKAGES[1:]).exists()


@pytest.mark.parametrize(("option", "free"), [("--save-packages=800", ""), ("--save-packages", "270000")])
def test_a_package_that_packs_worse_than_expected_keeps_to_the_storage_budget(
    guest: Root, option: str, free: str
) -> None:
    install(guest, large("large", "1", 1), Package("small", "1"))
    publish(guest, "vendor", [Package("large", "2"), Package("small", "2")])
    guest.write(STORAGE_FREE, free)
    succeed(guest, option)
    assert not_saved(guest) == {"large": "no_storage"}
    assert sets(guest) == ["small_1"]


def test_the_oldest_set_makes_room_for_a_new_one(guest: Root) -> None:
    install(guest, large("app", "1", 2))
    limit_cache(guest, 300)
    earlier_set(guest, "older", 14, days=9)
    earlier_set(guest, "newer", 15, days=2)
    update(guest, Package("app", "2"))
    assert sets(guest) == ["app_1", "newer_1"]


def test_saved_packages_give_way_to_a_patch_on_a_full_disk(guest: Root) -> None:
    install(guest, Package("app", "1"))
    limit_cache(guest, 12)
    earlier_set(guest, "earlier", 10, days=1)
    publish(guest, "vendor", [large("app", "2", 3)])
    succeed(guest, "--dry-run", "--save-packages")
    assert "Not enough disk space" not in guest.printed
    assert sets(guest) == ["earlier_1"]
    succeed(guest, "--save-packages")
    assert sets(guest) == []
    assert not_saved(guest) == {"app": "no_room"}
    assert guest.version("app") == "2"


def test_only_the_oldest_set_gives_way_to_a_large_download(guest: Root) -> None:
    install(guest, Package("app", "1"))
    limit_cache(guest, 245)
    earlier_set(guest, "older", 20, days=9)
    earlier_set(guest, "newer", 20, days=2)
    publish(guest, "vendor", [large("app", "2", 6)])
    succeed(guest)
    assert sets(guest) == ["newer_1"]


def test_the_daily_check_removes_sets_after_14_days_and_lists_the_others(guest: Root) -> None:
    install(guest, Package("app", "2"))
    publish(guest, "vendor", [Package("app", "2")])
    earlier_set(guest, "expired", 1, days=15)
    earlier_set(guest, "app", 1, days=13)
    succeed(guest, "--dry-run")
    assert sets(guest) == ["app_1"]
    listed = notes_in(guest.printed, "saved_file")
    assert listed == [{"kind": "saved_file", "name": "app", "old_version": "1", "installed": "2"}]


def test_a_folder_that_cannot_be_written_does_not_stop_the_patch(guest: Root) -> None:
    install(guest, Package("app", "1"))
    guest.write(SAVED_PACKAGES, "a file")
    update(guest, Package("app", "2"))
    assert not_saved(guest) == {"app": "failed"}
    assert guest.version("app") == "2"


def test_a_repack_that_does_not_end_is_given_up_and_the_patch_goes_on(guest: Root) -> None:
    install(guest, Package("app", "1"))
    publish(guest, "vendor", [Package("app", "2")])
    shell(guest, "mv /usr/bin/dpkg-deb /usr/bin/real-deb")
    guest.write("/usr/bin/dpkg-deb", '#!/bin/sh\ncase $* in *--build*) exec sleep 9999 ;; esac\nexec real-deb "$@"\n')
    shell(guest, "chmod +x /usr/bin/dpkg-deb")
    succeed(guest, "--save-packages", "--save-seconds=8")
    assert not_saved(guest) == {"app": "no_time"}
    assert sets(guest) == []
    assert guest.version("app") == "2"
