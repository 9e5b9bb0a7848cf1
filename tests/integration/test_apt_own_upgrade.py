"""Where all updates are wanted, the script leaves the same packages and marks as apt's own upgrade."""

from dataclasses import dataclass

import pytest

from nanny_ops.lab.images.apt_repository import AptRepository
from nanny_ops.lab.images.deb import Deb, build
from tests.integration.debian_root import Root

pytestmark = pytest.mark.lxc


@dataclass(frozen=True)
class Package(Deb):
    """A package without files, with further lines in its control file."""

    fields: str = ""

    def control(self) -> str:
        return f"{super().control()}{self.fields}\n"


INSTALLED = [
    Package("viewer", "1", fields="Recommends: split-off"),
    Package("bundle", "1", fields="Provides: split-off"),
    Package("player", "1", fields="Recommends: codec (>= 1)"),
    Package("old-codec", "1", fields="Provides: codec (= 1)"),
    Deb("editor", "1", depends="libtext1 | libtext2"),
    Package("libtext1", "1", fields="Source: text"),
    Deb("on-hold", "1"),
]
OFFERED = [
    # A recommended name moves from Provides into its own package.
    Package("viewer", "2", fields="Recommends: split-off"),
    Deb("bundle", "2"),
    Deb("split-off", "2"),
    # A recommendation needs a newer version, which another package provides.
    Package("player", "2", fields="Recommends: codec (>= 2)"),
    Package("new-codec", "2", fields="Provides: codec (= 2)"),
    Package("new-base", "2", fields="Essential: yes"),
    # Solver 3.0 adds the successor of an obsolete library.
    Deb("editor", "2", depends="libtext1 | libtext2"),
    Package("libtext2", "2", fields="Source: text"),
    Deb("on-hold", "2"),
]
STATE = "dpkg-query -W -f='${Package} ${Version} ${Status}\\n' && apt-mark showauto"


def lines(root: Root, command: str) -> set[str]:
    done = root.run(command)
    assert done.exit_code == 0, done.stderr
    return set(done.stdout.decode().splitlines())


def compare(root: Root, upgrade: str, *options: str) -> list[str]:
    """Upgrade with apt and with the script from the same state, and return the packages that have changed."""
    for deb in INSTALLED:
        build(deb, root.path / "root/old")
    AptRepository(root.path / "srv/nanny-repo").add(*OFFERED)
    lines(root, "dpkg -i /root/old/* && apt-mark auto libtext1 old-codec && apt-mark hold on-hold 'nanny-demo-*'")
    lines(root, "tar -cf /root/state.tar var/lib/dpkg/status var/lib/apt/extended_states")
    lines(root, f"apt-get update && apt-get -y {upgrade}")
    expected = lines(root, STATE)
    lines(root, "tar -xmf /root/state.tar")
    code, changed, _ = root.patch(*options)
    assert code == 0, root.said
    assert lines(root, STATE) == expected
    return changed


def test_a_plain_upgrade_equals_that_of_apt(root: Root) -> None:
    assert "editor" in compare(root, "--with-new-pkgs upgrade")


def test_a_full_upgrade_equals_that_of_apt(root: Root) -> None:
    assert {"split-off", "new-codec", "new-base"} <= set(compare(root, "dist-upgrade", "--dist-upgrade"))


@pytest.mark.parametrize("root", ["trixie"], indirect=True)
def test_a_full_upgrade_with_solver_3_equals_that_of_apt(root: Root) -> None:
    root.write("/etc/apt/apt.conf.d/solver", 'APT::Solver "3.0";\n')
    # Only this solver marks a new Essential package as manual. No autoremove takes such a package, whatever its mark.
    assert "libtext2" in compare(root, "dist-upgrade && apt-mark auto new-base", "--dist-upgrade")
