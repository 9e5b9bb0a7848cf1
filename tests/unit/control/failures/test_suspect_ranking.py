"""The order of the suspects of a failed patch, and which of them are held."""

import pytest

from nanny_ops.control.failures import failed_versions
from nanny_ops.control.failures.boot_suspects import BOOT
from nanny_ops.control.failures.suspect_ranking import rank
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import Suspect

SYSTEMD = [("systemd", "252.38"), ("udev", "252.38")]
GRUB = ("grub-pc", "2.06")
CURL = ("curl", "7.88")


def changes(*versions: tuple[str, str]) -> list[PackageChange]:
    return [PackageChange(name=name, version=version) for name, version in versions]


def for_boot(*names: str) -> list[Suspect]:
    return [Suspect(name=name, why=BOOT) for name in names]


def test_named_packages_come_first_and_those_that_run_elsewhere_last() -> None:
    patch = changes(CURL, ("nginx", "9"), ("vim", "8"))
    ranking = rank(patch, [Suspect(name="nginx", why="unit")], {CURL})
    assert [name for name, _ in ranking.versions] == ["nginx", "vim", "curl"]


def test_the_first_source_that_takes_part_in_the_boot_is_held_and_after_a_second_failure_all_are() -> None:
    ranking = rank(changes(CURL, GRUB, *SYSTEMD), for_boot("systemd", "grub-pc", "udev"), ())
    assert ranking.versions == [*SYSTEMD, GRUB, CURL]
    assert not ranking.is_guess
    table = VersionTable().after_failure(failed_versions.of(ranking, [], {}))
    assert table.held == SYSTEMD

    table = table.after_failure(failed_versions.of(rank(changes(CURL, GRUB), for_boot("grub-pc"), ()), [], {}))
    assert (table.blamed, {*table.held}) == ([GRUB, *SYSTEMD], {*SYSTEMD, GRUB, CURL})


def test_a_boot_suspect_that_the_patch_has_not_installed_is_passed_over() -> None:
    assert rank(changes(CURL, GRUB), for_boot("systemd", "grub-pc"), ()).likeliest == [GRUB]


def test_a_new_kernel_is_held_by_the_package_that_brings_it() -> None:
    meta = ("linux-image-amd64", "6.1.140-1")
    patch = [*changes(CURL, meta), PackageChange(name="linux-image-6.1.0-37-amd64", version=meta[1], action="install")]
    failure = failed_versions.of(rank(patch, for_boot("linux-image-6.1.0-37-amd64"), ()), patch, {})
    assert (failure.suspects, failure.versions) == ([meta], [meta, CURL])


def test_on_weak_evidence_the_packages_are_tried_without_any_application_or_image() -> None:
    releases = [("app:wiki", "3"), ("image:redis:7", "sha256:1")]
    patch = changes(CURL, GRUB, *releases)
    assert failed_versions.of(rank(patch, [Suspect(name="curl", why="library")], ()), patch, {}).suspects == releases


@pytest.mark.parametrize(
    ("first", "second", "names"),
    [("unit", "library", ["app", "lib"]), ("unit", "neighbour", []), ("named", "unit", [])],
)
def test_a_service_s_own_package_is_one_of_the_updates_that_it_uses(first: str, second: str, names: list[str]) -> None:
    changes = [PackageChange(name=name, version=f"1-{name}") for name in ("lib", "app", "vim")]
    ranking = rank(changes, [Suspect(name="app", why=first), Suspect(name="lib", why=second)], ())
    assert [name for name, _ in ranking.candidates] == names


def test_another_tag_of_a_suspected_image_is_not_suspected_with_it() -> None:
    guilty, innocent = ("image:postgres:16", "sha256:1"), ("image:postgres:15", "sha256:2")
    assert rank(changes(guilty, innocent), [Suspect(name=guilty[0], why="image")], ()).likeliest == [guilty]


@pytest.mark.safeguard
def test_a_suspect_is_held_with_its_own_source_and_not_with_another_of_the_same_version() -> None:
    patch = changes(("libudev1:amd64", "252.38"), *SYSTEMD, ("other", "252.38"), ("systemd-old", "1"))
    sources = dict.fromkeys(("libudev1", "systemd", "udev", "systemd-old"), "systemd")
    failure = failed_versions.of(rank(patch, [Suspect(name="udev", why="unit")], ()), patch, sources)
    assert {name for name, _ in VersionTable().after_failure(failure).held} == {"libudev1:amd64", "systemd", "udev"}


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("tested", "held"),
    [([], ["curl"]), (["grub-pc"], ["curl"]), (["curl"], ["grub-pc"]), (["curl", "grub-pc"], ["curl"])],
)
def test_a_guess_gives_way_if_the_failure_has_outlasted_its_downgrade(tested: list[str], held: list[str]) -> None:
    patch = changes(CURL, GRUB)
    failure = failed_versions.of(rank(patch, [Suspect(name="curl", why="library")], ()), patch, {}, tested)
    assert ([name for name, _ in failure.suspects], failure.is_strong) == (held, False)


@pytest.mark.safeguard
def test_a_new_package_is_a_suspect_only_if_it_is_an_rpm_kernel_or_nothing_else_has_changed() -> None:
    library, kernel = (PackageChange(name=name, version="1", action="install") for name in ("libnew", "kernel-core"))
    for patch, names in (([library, kernel, *changes(CURL)], {"kernel-core", "curl"}), ([library], {"libnew"})):
        assert {name for name, _ in failed_versions.of(rank(patch, [], ()), patch, {}).versions} == names
