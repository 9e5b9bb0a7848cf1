"""Which repositories a system lacks, from the output of apt-cache policy."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from tests.unit.patch_scripts.cautions import DEBIAN, UBUNTU, cautions, printed


@dataclass(frozen=True)
class Repository:
    uri: str
    suite: str
    origin: str
    offers: str = ""
    label: str = "x"

    @property
    def index(self) -> str:
        return f"500 {self.uri} {self.suite}/main amd64 Packages\n"


MAIN = Repository("http://deb.debian.org/debian", "trixie", "Debian", "base-files ceph-osd")
SECURITY = Repository("http://security.debian.org/debian-security", "trixie-security", "Debian")
PVE = Repository("http://download.proxmox.com/debian/pve", "trixie", "Proxmox", "pve-manager")
CEPH = Repository("http://download.proxmox.com/debian/ceph-squid", "trixie", "Proxmox", "ceph-osd")
VENDOR = Repository("https://vendor.example/apt", "bookworm", "Vendor")
NOBLE = Repository("http://archive.ubuntu.com/ubuntu", "noble", "Ubuntu", "base-files")


def policy(installed: list[str], repositories: list[Repository]) -> str:
    text = "Package files:\n 100 /var/lib/dpkg/status\n     release a=now\n"
    for one in repositories:
        text += f" {one.index}     release v=13,o={one.origin},a=stable,n={one.suite},l={one.label},c=main,b=amd64\n"
    text += "Pinned packages:\n"
    for name in installed:
        text += f"{name}:\n  Installed: 1\n  Candidate: 1\n  Version table:\n *** 1 500\n"
        text += "".join(f"        {one.index}" for one in repositories if name in one.offers.split())
        text += "        100 /var/lib/dpkg/status\n"
    return text


def lacking(
    awk: Path, folder: Path, packages: str, repositories: list[Repository], system: str = DEBIAN, dead: str = ""
) -> list[str]:
    installed = ["base-files", *packages.split()]
    files = {"policy": policy(installed, repositories), "before": "".join(f"{name}\t1\n" for name in installed)}
    has_security = any(one.suite.endswith("-security") for one in repositories)
    text = f"view_lost=false has_security={str(has_security).lower()}; report_missing_repositories"
    files |= {"etc/os-release": system, "dead": dead}
    return [
        one.subject
        for one in cautions(printed(awk, folder, ("apt_cause", "apt_source", "apt_policy", "apt_supply"), text, files))
    ]


@pytest.mark.parametrize(
    ("packages", "repositories", "expected"),
    [
        ("pve-manager ceph-osd", [MAIN, SECURITY, PVE, CEPH, VENDOR], []),
        ("pve-manager ceph-common", [MAIN, SECURITY, CEPH], ["Proxmox VE"]),
        ("pve-manager", [MAIN, SECURITY, replace(PVE, suite="bookworm")], ["Proxmox VE"]),
        ("pve-manager ceph-osd proxmox-backup-server", [MAIN, SECURITY, PVE], ["Ceph", "Proxmox Backup Server"]),
        ("pmg-api ceph-osd", [MAIN, SECURITY], ["Proxmox Mail Gateway"]),
        ("", [MAIN], ["Debian security"]),
        ("", [replace(MAIN, uri="http://archive.debian.org/debian")], []),
        pytest.param("", [replace(MAIN, uri="http://aptly.example/all", label="all trixie")], [], id="aptly"),
        ("", [VENDOR], ["Debian"]),
        ("", [replace(MAIN, uri="cdrom://[Debian]")], ["Debian"]),
        ("", [replace(MAIN, suite="bookworm"), replace(SECURITY, suite="bookworm-security")], ["Debian"]),
        ("", [replace(VENDOR, offers="base-files")], []),
    ],
)
def test_missing_repository_is_named_and_a_sound_system_raises_nothing(
    awk: Path, tmp_path: Path, packages: str, repositories: list[Repository], expected: list[str]
) -> None:
    assert lacking(awk, tmp_path, packages, repositories) == expected


def test_repository_that_has_failed_is_not_called_missing(awk: Path, tmp_path: Path) -> None:
    dead = f"{PVE.uri} trixie (401 Unauthorized)\tx_\t\n"
    assert lacking(awk, tmp_path, "pve-manager", [MAIN, SECURITY], dead=dead) == []


def test_only_a_release_that_needs_a_security_repository_lacks_one(awk: Path, tmp_path: Path) -> None:
    assert lacking(awk, tmp_path, "", [NOBLE], UBUNTU) == ["Ubuntu security"]
    assert lacking(awk, tmp_path, "", [NOBLE, replace(NOBLE, suite="noble-updates")], UBUNTU) == []
    assert lacking(awk, tmp_path, "", [MAIN], "ID=debian\nVERSION_CODENAME=trixie\n") == []
