"""A pin never makes a full upgrade remove a package. The real apt runs on a private root with made-up packages."""

import hashlib
import re
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import ClassVar

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.protocol.pins import PIN_FILE
from tests.support.processes import TIME_LIMIT
from tests.support.programs import need_program
from tests.unit.patch_scripts.dpkg_system import System, notes

pytestmark = [pytest.mark.safeguard, pytest.mark.process]

# A package is written as "NAME VERSION; FIELD; FIELD".
SAMBA = [
    "samba 2:4.1; Priority: important",
    "libldb 2:2.1+samba4.1; Source: samba (2:4.1); Priority: important",
    "samba-modules 2:4.1; Source: samba; Depends: samba (= 2:4.1), libldb (= 2:2.1+samba4.1)",
]
NEW_SAMBA = [package.replace("4.1", "4.2") for package in SAMBA]
ALL_OF_SAMBA = ["libldb=2:2.1+samba4.2", "samba=2:4.2", "samba-modules=2:4.2"]
#: apt prefers the update of an important package to keeping an optional package.
LIBRARY = "lib 1; Priority: required"
CONFLICT = "lib 2; Priority: required; Breaks: app (<< 2)"
DRY_RUN = "dry_run=true; : >plain.conf"
#: For each case: the installed packages, the offered packages, the requested pin, and all resulting pins.
CASES = {
    "one source with two version numbers": (SAMBA, NEW_SAMBA, "samba=2:4.2", ALL_OF_SAMBA),
    "the library of that source": (SAMBA, NEW_SAMBA, "libldb=2:2.1+samba4.2", ALL_OF_SAMBA),
    "a plugin that needs one version of its host": (
        ["host 1; Priority: important; Provides: host-abi-1", "plugin 1; Depends: host-abi-1"],
        ["host 2; Priority: important; Provides: host-abi-2", "plugin 2; Depends: host-abi-2"],
        "plugin=2",
        ["host=2", "plugin=2"],
    ),
    "a binNMU beside its common package": (
        ["app 1+b1; Source: app (1); Depends: app-common (= 1)", "app-common 1; Source: app; Priority: important"],
        ["app 2; Depends: app-common (= 2)", "app-common 2; Source: app; Priority: important"],
        "app=2",
        ["app=2", "app-common=2"],
    ),
    "an update of another source breaks the package": (
        ["app 1", LIBRARY],
        ["app 2", CONFLICT],
        "app=2",
        ["app=2", "lib=2"],
    ),
    "an exact dependency is updated": (
        ["app 1; Depends: lib (= 1)", LIBRARY],
        ["app 2; Depends: lib (= 2)", "lib 2; Priority: required"],
        "app=2",
        ["app=2", "lib=2"],
    ),
    "two offered versions conflict": (
        ["app 1", LIBRARY],
        ["app 2", CONFLICT, CONFLICT.replace("lib 2", "lib 3")],
        "app=2",
        ["app=2", "lib=2", "lib=3"],
    ),
}


class Guest(System):
    """A system with two repositories, one of them for security updates."""

    max_arguments: ClassVar[int] = 19_000

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        need_program("apt-get")
        self.file = root / "preferences" / Path(PIN_FILE).name
        self.file.parent.mkdir()
        self.warnings: list[str] = []
        self.path = "/usr/bin:/bin"
        sources = (f"deb [trusted=yes] copy:{root}/{suite} ./\n" for suite in ("stable", "security"))
        (root / "apt/sources.list").write_text("".join(sources))

    def has(self, *packages: str) -> None:
        for package in packages:
            first, *fields = package.split("; ")
            self.install(*first.split(), *fields)
        self.run("")

    def offer(self, *packages: str, security: Sequence[str] = (), refresh: bool = True) -> None:
        for suite, offered in {"stable": packages, "security": security}.items():
            index = "".join(map(_stanza, offered))
            folder = self.root / suite
            folder.mkdir(exist_ok=True)
            (folder / "Packages").write_text(index)
            checksum = hashlib.sha256(index.encode()).hexdigest()
            (folder / "Release").write_text(
                f"Suite: {suite}\nDate: Mon, 01 Jan 2024 00:00:00 UTC\nSHA256:\n {checksum} {len(index)} Packages\n"
            )
        if refresh:
            self.apt("update")

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        return run(argv, timeout=seconds, env={**self.environment(), "PATH": self.path})

    def apt(self, *arguments: str) -> str:
        result = self.command(["apt-get", *arguments], TIME_LIMIT)
        assert result.exit_code == 0, result.stderr.decode()
        return result.stdout.decode()

    def full_upgrade(self) -> list[str]:
        """Return what the administrator's full upgrade would do, such as ``Inst app`` and ``Remv old``."""
        return sorted(re.findall(r"(?m)^(?:Inst|Remv) \S+", self.apt("-s", "dist-upgrade")))

    def pin(self, *add: str, keep: Sequence[str] = ()) -> list[str]:
        self.warnings.clear()
        return sorted(pin_file.write(self, Content(add=list(add), keep=list(keep)), self.warnings.append).pins)

    def hold(self, *patterns: str, may_add: bool = True) -> dict[str, bool]:
        self.warnings.clear()
        content = Content(holds=list(patterns), only_keeps_holds=not may_add)
        return pin_file.write(self, content, self.warnings.append).holds

    def scan_holds(self) -> dict[str, str]:
        said = notes(self.run(f": >versions; {DRY_RUN}; report_pins"))
        return {note["pattern"]: note["state"] for note in said if note["kind"] == "hold"}

    def end_patch(self, before: str = ":") -> list[str]:
        """Run the part of the patch script that reports the pins, and return the pins."""
        said = notes(self.run(f": >versions; {before}; report_pins"))
        self.warnings = [note["text"] for note in said if note["kind"] == "warning"]
        return sorted(f"{note['name']}={note['version']}" for note in said if note["kind"] == "pinned")


def _stanza(package: str) -> str:
    first, *fields = package.split("; ")
    name, version = first.split()
    lines = [f"Package: {name}", f"Version: {version}", "Architecture: all", f"Filename: {name}.deb", "Size: 1"]
    return "\n".join([*lines, *fields, "\n"])


def _record(name: str, version: str, priority: int) -> str:
    return f"Package: {name}\nPin: version {version}\nPin-Priority: {priority}\n\n"


@pytest.fixture
def guest(tmp_path: Path) -> Guest:
    return Guest(tmp_path)


@pytest.fixture
def shop(guest: Guest) -> Guest:
    """A guest on which the security update of a library conflicts with the installed version of an application."""
    guest.has("app 1", LIBRARY, "tool 1")
    guest.offer("app 2", "tool 2", security=[CONFLICT])
    return guest


@pytest.mark.parametrize("case", CASES)
def test_a_full_upgrade_removes_nothing_after_a_pin(guest: Guest, case: str) -> None:
    installed, offered, requested, expected = CASES[case]
    guest.has(*installed, "tool 1")
    guest.offer(*offered, "tool 2")
    assert not any(step.startswith("Remv") for step in guest.full_upgrade()), "without a pin"
    pins = guest.pin(requested)
    assert guest.full_upgrade() == ["Inst tool"]
    assert pins == sorted(expected)


@pytest.mark.parametrize("case", CASES)
def test_a_single_pin_would_remove_a_package_in_these_cases(guest: Guest, case: str) -> None:
    installed, offered, requested, _ = CASES[case]
    guest.has(*installed)
    guest.offer(*offered)
    name, version = requested.split("=")
    guest.file.write_text(_record(name, version, -1))
    assert any(step.startswith("Remv") for step in guest.full_upgrade())


def test_a_source_is_pinned_whole_even_if_nothing_would_be_removed(guest: Guest) -> None:
    guest.has("app 1+b1; Source: app (1)", "app-doc 1; Source: app", "libapp 0.1; Source: app (1)")
    newer = ["app 3", "app-doc 3; Source: app", "libapp 0.3; Source: app (3)"]
    guest.offer("app 2+b1; Source: app (2)", "app-doc 2; Source: app", "libapp 0.2; Source: app (2)", *newer)
    assert guest.pin("app=2+b1") == ["app-doc=2", "app=2+b1", "libapp=0.2"]
    assert guest.pin(keep=["app=2+b1"]) == ["app-doc=2", "app=2+b1", "libapp=0.2"]
    assert (guest.warnings, guest.full_upgrade()) == ([], ["Inst app", "Inst app-doc", "Inst libapp"])


def test_a_protective_pin_on_a_security_update_is_reported(shop: Guest, awk: Path) -> None:
    shop.path = f"{awk}:{shop.path}"
    assert shop.pin("app=2") == ["app=2", "lib=2"]
    assert shop.full_upgrade() == ["Inst tool"]
    (warning,) = shop.warnings
    assert warning.startswith("Also pinned: lib 2 (security update). Otherwise 'apt-get dist-upgrade' would remove app")


def test_a_protective_pin_ends_with_the_pin_that_needs_it(shop: Guest) -> None:
    shop.pin("app=2", "tool=2")
    assert shop.pin(keep=["app=2"]) == ["app=2", "lib=2"]
    assert shop.pin("tool=2", keep=["lib=2"]) == ["tool=2"]


def test_later_versions_are_not_pinned_and_end_the_protective_pin(shop: Guest) -> None:
    shop.pin("app=2")
    shop.offer("app 3", security=[CONFLICT])
    assert shop.end_patch() == ["app=2"]
    assert shop.full_upgrade() == ["Inst app", "Inst lib"]


def test_a_removal_that_happens_without_pins_gets_no_pin(shop: Guest) -> None:
    shop.has("old 1", "base 1; Priority: required")
    shop.offer("app 2", "tool 2", "base 2; Priority: required; Conflicts: old", security=[CONFLICT])
    assert (shop.pin("tool=2"), shop.warnings) == (["tool=2"], [])
    assert shop.pin("app=2") == ["app=2", "lib=2"]
    assert shop.full_upgrade() == ["Inst base", "Inst tool", "Remv old"]


def test_a_package_that_the_administrator_holds_needs_no_protective_pin(shop: Guest) -> None:
    shop.install("lib", "1", "Priority: required", state="hold ok installed")
    shop.has()
    assert (shop.pin("app=2"), shop.warnings, shop.full_upgrade()) == (["app=2"], [], ["Inst tool"])


def test_a_dangerous_pin_is_not_written_if_the_conflicting_update_cannot_be_pinned(shop: Guest) -> None:
    (shop.file.parent / "00-backports").write_text(_record("lib", "*", 900))
    assert shop.pin("app=2", "tool=2") == ["tool=2"]
    assert shop.full_upgrade() == ["Inst app", "Inst lib"]
    assert [text.partition(" To keep")[0] for text in shop.warnings] == [
        "Not pinned: app 2. With a pin, 'apt-get dist-upgrade' would remove app."
    ]


def test_no_pin_is_written_if_the_endangered_package_has_no_pin_to_drop(shop: Guest) -> None:
    shop.offer("app 2; Depends: tool (>= 2)", "tool 2", security=[CONFLICT])
    (shop.root / "own").write_text(_record("lib", "*", 900))
    assert (shop.pin("tool=2"), shop.file.exists(), len(shop.warnings)) == ([], False, 1)


def test_the_next_patch_pins_a_conflicting_update_that_is_offered_later(shop: Guest) -> None:
    shop.offer("app 2")
    assert shop.pin("app=2") == ["app=2"]
    shop.offer("app 2", security=[CONFLICT])
    assert shop.end_patch(DRY_RUN) == ["app=2"]
    assert shop.end_patch() == ["app=2", "lib=2"]
    assert (shop.full_upgrade(), len(shop.warnings)) == ([], 1)


def test_a_dry_run_warns_of_a_removal_that_only_its_own_indexes_show(shop: Guest) -> None:
    shop.offer("app 2")
    shop.pin("app=2")
    written = shop.file.read_text()
    assert (shop.end_patch(DRY_RUN), shop.warnings) == (["app=2"], [])
    shop.offer("app 2", security=[CONFLICT], refresh=False)
    own_indexes = (
        'mkdir -p fresh/partial; echo "Dir::State::lists \\"$work/fresh\\";" >plain.conf; '
        "apt-get -c plain.conf update >/dev/null 2>&1"
    )
    shop.end_patch(f"{DRY_RUN}; {own_indexes}")
    assert [text.partition(", because")[0] for text in shop.warnings] == ["'apt-get dist-upgrade' would remove app"]
    assert shop.file.read_text() == written


def test_a_downgrade_ends_with_protective_pins(shop: Guest) -> None:
    assert shop.end_patch("echo app=2=1= >requested; pin_downgrades") == ["app=2", "lib=2"]
    assert shop.full_upgrade() == ["Inst tool"]


def test_pins_after_a_rollback_are_checked_against_current_indexes(guest: Guest) -> None:
    guest.has("app 1", LIBRARY, *SAMBA)
    guest.offer()
    guest.offer("app 2", *NEW_SAMBA, security=[CONFLICT], refresh=False)
    expected = sorted(["app=2", "lib=2", *ALL_OF_SAMBA])
    assert guest.pin("app=2", "samba=2:4.2") == expected
    assert guest.pin(keep=["app=2", "samba=2:4.2"]) == expected
    guest.file.rename(guest.root / "aside")
    assert guest.full_upgrade() == [], "the system's indexes are unchanged"
    (guest.root / "aside").rename(guest.file)
    guest.apt("update")
    assert guest.full_upgrade() == []


def test_old_indexes_without_a_repository_keep_the_pins_and_give_a_warning(guest: Guest) -> None:
    guest.has("app 1", LIBRARY)
    guest.offer("app 2", security=[CONFLICT], refresh=False)
    guest.pin("app=2")
    shutil.rmtree(guest.root / "stable")
    assert guest.pin(keep=["app=2"]) == ["app=2", "lib=2"]
    assert "not checked for package removals, because the package indexes are old" in guest.warnings[0]


def test_a_simulation_that_fails_keeps_the_pins_and_gives_a_warning(shop: Guest) -> None:
    shop.pin("app=2")
    shop.has("broken 1; Depends: missing")
    assert shop.end_patch() == ["app=2", "lib=2"]
    assert "not checked for package removals, because 'apt-get -s dist-upgrade' fails" in shop.warnings[0]


@pytest.mark.parametrize("place", ["own", "preferences/00-backports"])
def test_a_pin_that_an_earlier_record_overrides_is_not_reported(shop: Guest, place: str) -> None:
    (shop.root / place).write_text(_record("app", "*", 900))
    assert shop.pin("app=2", "tool=2") == shop.end_patch() == ["tool=2"]
    assert "Inst app" in shop.full_upgrade()


def failing(guest: Guest, program: str, when: str) -> str:
    """Make a program fail if an argument matches a pattern, and return the shell text that does so in a patch."""
    stand_in = guest.root / "bin" / program
    stand_in.parent.mkdir()
    stand_in.write_text(
        f'#!/bin/sh\nfor word; do case $word in {when}) exit 2 ;; esac; done\nexec {need_program(program)} "$@"\n'
    )
    stand_in.chmod(0o755)
    guest.path = f"{stand_in.parent}:{guest.path}"
    return f"PATH={guest.path}"


def test_a_pin_file_that_cannot_be_read_is_not_rewritten(shop: Guest) -> None:
    shop.pin("app=2")
    written = shop.file.read_text()
    setup = failing(shop, "awk", f"{shop.file.parent}/*{shop.file.name}")
    shop.end_patch(f"{setup}; echo tool=2=1= >requested; pin_downgrades")
    assert "cannot be read" in shop.warnings[-1]
    with pytest.raises(MachineError):
        shop.pin(keep=["app=2"])
    assert shop.file.read_text() == written


def test_the_pins_stay_if_the_installed_packages_are_unknown(shop: Guest) -> None:
    shop.pin("app=2")
    assert shop.end_patch(": >known") == ["app=2", "lib=2"]


def test_the_pins_are_listed_with_a_warning_if_apt_cannot_confirm_them(shop: Guest) -> None:
    shop.pin("app=2")
    assert shop.end_patch(failing(shop, "apt-cache", "policy")) == ["app=2", "lib=2"]
    assert "unknown whether apt obeys" in shop.warnings[-1]


def test_a_hold_bars_later_versions_until_it_ends(guest: Guest, awk: Path) -> None:
    guest.path = f"{awk}:{guest.path}"
    guest.has("app 1", "libc++ 1", "libcc 1", "tool 1")
    guest.offer()
    assert guest.hold("a?p*", "libc++", "absent") == {"a?p*": True, "libc++": True, "absent": True}
    guest.offer("app 2", "app-extra 1", "libc++ 2", "libcc 2", "tool 2")
    assert guest.full_upgrade() == ["Inst libcc", "Inst tool"]
    assert "Inst app-extra" in guest.apt("-s", "install", "app", "app-extra")
    assert guest.hold() == {}
    assert not guest.file.exists()


@pytest.mark.parametrize("case", CASES)
def test_a_full_upgrade_removes_nothing_after_a_hold(guest: Guest, case: str) -> None:
    installed, offered, requested, _ = CASES[case]
    name = requested.partition("=")[0]
    guest.has(*installed, "tool 1")
    guest.offer()
    guest.offer(*offered, "tool 2", refresh=False)
    assert guest.hold(name) == {name: True}
    guest.apt("update")
    assert guest.full_upgrade() == ["Inst tool"]


def test_a_later_release_of_the_held_source_removes_nothing(guest: Guest) -> None:
    guest.has(*SAMBA)
    guest.offer()
    guest.hold("samba-modules")
    guest.offer(*NEW_SAMBA)
    assert guest.full_upgrade() == []


def test_patches_rollbacks_and_downgrades_keep_the_pin_of_a_hold(shop: Guest) -> None:
    shop.hold("app")
    assert shop.pin("tool=2") == shop.end_patch() == ["lib=2", "tool=2"]
    assert shop.pin() == ["lib=2"]
    shop.run("echo tool=2=1= >requested; pin_downgrades")
    assert (shop.scan_holds(), shop.full_upgrade()) == ({"app": "pinned"}, [])


def test_a_package_that_is_installed_later_is_reported_as_unpinned_until_the_next_write(guest: Guest) -> None:
    guest.has("tool 1")
    guest.offer("app 2")
    guest.hold("app")
    guest.has("app 1")
    assert guest.scan_holds() == {"app": "unpinned"}
    guest.end_patch()
    assert (guest.scan_holds(), guest.full_upgrade()) == ({"app": "pinned"}, [])


@pytest.mark.parametrize("preferred", ["app", "lib"])
def test_a_hold_that_is_overridden_or_dangerous_is_reported_as_unpinned(shop: Guest, preferred: str) -> None:
    (shop.file.parent / "00-backports").write_text(_record(preferred, "*", 900))
    assert shop.hold("app", "tool") == {"app": False, "tool": True}
    assert shop.full_upgrade() == ["Inst app", "Inst lib"]


def test_without_permission_a_hold_stays_or_goes_and_none_is_added(shop: Guest) -> None:
    shop.hold("app", "lib")
    assert shop.hold("lib", "tool", may_add=False) == {"lib": True}
