"""The order of the suspects of a failed patch, and what the search holds back from it."""

from nanny_ops.control.patching.failure.boot_suspects import BOOT
from nanny_ops.control.patching.failure.suspect_ranking import rank
from nanny_ops.control.patching.failure.suspect_versions import Search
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


def test_the_first_source_that_takes_part_in_the_boot_is_held_and_then_the_next() -> None:
    ranking = rank(changes(CURL, GRUB, *SYSTEMD), for_boot("systemd", "grub-pc", "udev"), ())
    assert ranking.versions == [*SYSTEMD, GRUB, CURL]
    assert not ranking.is_guess
    search = Search().after_failure(ranking)
    assert search.held == SYSTEMD

    search = search.after_failure(rank(changes(CURL, GRUB), for_boot("grub-pc"), ()))
    assert search.held == [*SYSTEMD, GRUB]


def test_a_boot_suspect_that_the_patch_has_not_installed_is_passed_over() -> None:
    assert rank(changes(CURL, GRUB), for_boot("systemd", "grub-pc"), ()).likeliest == [GRUB]
