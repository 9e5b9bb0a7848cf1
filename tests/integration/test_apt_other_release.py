"""A patch with the real apt stays on the installed release, whatever the sources offer."""

from dataclasses import replace

import pytest

from nanny_ops.lab.images.apt_repository import AptRepository
from nanny_ops.lab.images.deb import Deb
from nanny_ops.machine.packages.note import Notes
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import ALL, Root

pytestmark = pytest.mark.lxc
on_debian_12 = pytest.mark.parametrize("root", ["bookworm"], indirect=True)

NODE = [Deb("proxmox-ve", "8.4.0", depends="pve-manager"), Deb("pve-manager", "8.4.1")]
NEXT_NODE = [Deb("proxmox-ve", "9.0.0", depends="pve-manager (>= 9)"), Deb("pve-manager", "9.0.11")]
BASE_13 = Deb("base-files", "13.8")


def head(codename: str, origin: str = "Debian", suite: str = "stable") -> str:
    return f"Origin: {origin}\nLabel: {origin}\nSuite: {suite}\nCodename: {codename}\n"


def warning(notes: Notes) -> str:
    return " ".join(caution.text for caution in notes.cautions if caution.code == "other_release")


def claim_to_be(root: Root, fields: str) -> None:
    root.run("rm /etc/os-release")
    root.write("/etc/os-release", fields.replace(" ", "\n") + "\n")


def test_mixed_sources_install_the_updates_of_the_installed_release_only(root: Root) -> None:
    """The later release has the candidate, a pin above all others, and is the default release."""
    install(root, Deb("tool", "1"))
    later = AptRepository(root.path / "srv/later", {"forky": ("Debian", "forky", "main")})
    later.add(Deb("tool", "2"), Deb("nanny-demo-lib", "9"))
    root.write("/etc/apt/sources.list.d/later.sources", "Types: deb\nURIs: file:/srv/later\nSuites: forky\n")
    root.run("printf 'Components: main\nTrusted: yes\n' >>/etc/apt/sources.list.d/later.sources")
    root.write("/etc/apt/preferences.d/tool", "Package: tool\nPin: version 2\nPin-Priority: 1001\n")
    root.write("/etc/apt/apt.conf.d/50default", 'APT::Default-Release "forky";\n')
    for words in (["--dry-run"], ["--dry-run"], ["--dist-upgrade"]):  # the second run has remembered answers
        code, names, notes = root.patch(*words)
        assert (code, names, notes.left) == (0, ALL, []), root.said
        assert "forky in /etc/apt/sources.list.d/later.sources." in warning(notes)
        assert "change these suites back" in warning(notes)
    assert (root.version("tool"), root.version("nanny-demo-lib")) == ("1", "2.5-1")
    assert b"Candidate: 2" in root.run("apt-cache policy tool").stdout, "the administrator's apt has all indexes"


@on_debian_12
def test_no_option_installs_or_downloads_a_package_of_the_next_release(root: Root) -> None:
    install(root, Deb("tool", "1"))
    publish(root, "security", [Deb("tool", "2")], head("trixie-security", suite="stable-security"))
    for words in (["--only=tool"], ["--only=tool", "--versions=tool=2"], ["--only=tool", "--download-only"]):
        _, names, notes = root.patch(*words)
        assert names == [], words
        assert "'nanny-ops release-upgrade run GUEST'" in warning(notes)
    assert root.patch("--security-only", "--no-refresh")[1] == ["nanny-demo-tls"]
    assert root.version("tool") == "1"


@on_debian_12
def test_source_named_stable_is_reported_before_and_after_its_new_codename_is_accepted(root: Root) -> None:
    install(root, Deb("tool", "1"))
    publish(root, "debian", [Deb("tool", "1")], head("bookworm"))
    root.run("apt-get update")
    publish(root, "debian", [Deb("tool", "2")], head("trixie"))
    code, names, refused = root.patch("--dry-run")
    assert (code, names) == (4, ALL)
    assert "Codename changed from bookworm to trixie)" in root.said
    root.run("apt-get update --allow-releaseinfo-change")
    code, names, accepted = root.patch()
    assert (code, names) == (0, ALL)
    assert "/etc/apt/sources.list.d/debian.list" in warning(refused)
    assert warning(refused) == warning(accepted)


@on_debian_12
def test_sources_that_cannot_change_the_release_raise_no_warning(root: Root) -> None:
    names = ["backported", "client", "leftover", "mirrored", "plain", "point", "vendor"]
    install(root, Deb("tool", "1"), *(Deb(name, "1") for name in names))
    publish(root, "testing", [Deb("tool", "2"), BASE_13], head("forky", suite="testing"))
    root.write("/etc/apt/preferences.d/testing", "Package: *\nPin: release a=testing\nPin-Priority: 90\n")
    publish(root, "armbian", [Deb("base-files", "25.2.1-12.4+deb12u9-bookworm")], head("bookworm", "Armbian"))
    publish(root, "backports", [Deb("backported", "2")], head("bookworm-backports", "Debian Backports"))
    publish(root, "client", [Deb("client", "2")], head("trixie", "Proxmox"))
    publish(root, "earlier", [Deb("leftover", "2")], head("bullseye-security"))
    publish(root, "mirror", [Deb("mirrored", "2")], head("production"))
    publish(root, "plain", [Deb("plain", "2")], head("nodistro", "Vendor"))
    publish(root, "point", [Deb("point", "2"), Deb("base-files", "12.99"), Deb("libc6", "2.36-99")], head("bookworm"))
    publish(root, "vendor", [Deb("vendor", "2")], head("trixie", "Docker"))
    code, planned, notes = root.patch("--dry-run")
    assert (code, planned) == (0, sorted([*ALL, *names, "base-files", "libc6"])), root.said
    assert (warning(notes), notes.left) == ("", [])


@on_debian_12
def test_private_mirror_of_the_next_release_is_recognized_by_its_base_files(root: Root) -> None:
    install(root, Deb("tool", "1"), Deb("library", "1"))
    publish(root, "mirror", [BASE_13, Deb("tool", "2")], head("production", "Example"))
    publish(root, "mirror-fixes", [Deb("library", "2")], head("production-fixes", "Example"))
    code, names, notes = root.patch("--dry-run")
    assert (code, names, notes.left) == (0, ALL, [])
    assert "/mirror.list" in warning(notes)
    assert "/mirror-fixes.list" in warning(notes)


@on_debian_12
@pytest.mark.parametrize(
    "system",
    [
        "ID=debian VERSION_CODENAME=bookworm",
        "ID=kali ID_LIKE=debian VERSION_ID=2025.3 VERSION_CODENAME=kali-rolling",
    ],
    ids=["testing", "kali"],
)
def test_rolling_system_gets_all_updates(root: Root, system: str) -> None:
    claim_to_be(root, system)
    publish(root, "sid", [BASE_13], head("sid", suite="unstable"))
    code, names, notes = root.patch("--dry-run")
    assert (code, names, warning(notes)) == (0, sorted([*ALL, "base-files"]), "")


@on_debian_12
@pytest.mark.parametrize(
    ("system", "later", "advice"),
    [
        ("ID=ubuntu VERSION_ID=22.04 VERSION_CODENAME=jammy", head("noble", "Ubuntu"), "do-release-upgrade"),
        ("ID=devuan VERSION_ID=5 VERSION_CODENAME=daedalus", head("excalibur", "Devuan"), "release notes"),
    ],
    ids=["ubuntu", "devuan"],
)
def test_ubuntu_and_devuan_stay_on_their_release(root: Root, system: str, later: str, advice: str) -> None:
    claim_to_be(root, system)
    install(root, Deb("tool", "1"))
    publish(root, "later", [Deb("tool", "2")], later)
    code, names, notes = root.patch("--dry-run")
    assert (code, names) == (0, ALL)
    assert advice in warning(notes)


@on_debian_12
def test_node_takes_nothing_from_the_proxmox_and_ceph_repositories_of_the_next_release(root: Root) -> None:
    install(root, *NODE, Deb("ceph-osd", "19.2.2-pve1~bpo12"))
    publish(root, "pve-8", [replace(NODE[1], version="8.4.14")], head("bookworm", "Proxmox"))
    publish(root, "pve-9", NEXT_NODE, head("trixie", "Proxmox"))
    publish(root, "ceph", [Deb("ceph-osd", "19.2.3-pve1")], head("trixie", "Proxmox"))
    code, names, notes = root.patch()
    assert (code, names, notes.left) == (0, sorted([*ALL, "pve-manager"]), [])
    assert root.version("pve-manager") == "8.4.14"
    assert [caution.code for caution in notes.cautions] == ["other_release"]
    assert all(part in warning(notes) for part in ("/pve-9.list", "/ceph.list", "Proxmox's upgrade guide"))


def ceph(version: str, *daemons: str) -> list[Deb]:
    return [
        Deb("ceph-common", version),
        *(Deb(name, version, depends=f"ceph-common (= {version})") for name in daemons),
    ]


@on_debian_12
@pytest.mark.parametrize("words", [[], ["--dist-upgrade"]], ids=["upgrade", "dist-upgrade"])
def test_ceph_gets_its_minor_update_but_no_later_major_release(root: Root, words: list[str]) -> None:
    daemons, proxmox = ("ceph-mon", "ceph-osd"), head("bookworm", "Proxmox")
    install(root, *NODE, *ceph("18.2.7-pve1", *daemons))
    publish(root, "pve", [replace(NODE[1], version="8.4.14")], proxmox)
    publish(root, "reef", ceph("18.2.8-pve1", *daemons), proxmox)
    publish(root, "squid", ceph("19.2.3-pve1", *daemons), proxmox)
    publish(root, "tentacle", ceph("20.2.0-pve1", *daemons), proxmox)
    code, names, notes = root.patch(*words)
    assert {root.version(name) for name in ("ceph-common", *daemons)} == {"18.2.8-pve1"}
    assert (code, names, notes.left) == (0, sorted([*ALL, "ceph-common", *daemons, "pve-manager"]), [])
    assert [(caution.code, caution.subject) for caution in notes.cautions] == [("other_release", "Ceph 20")]
    assert "/tentacle.list" in warning(notes)
    assert "/reef.list" not in warning(notes)


@on_debian_12
def test_ceph_stays_when_a_pinned_later_release_has_replaced_its_source(root: Root) -> None:
    install(root, *NODE, *ceph("18.2.7-pve1", "ceph-osd"))
    publish(root, "pve", NODE, head("bookworm", "Proxmox"))
    publish(root, "pve-9", NEXT_NODE, head("trixie", "Proxmox"))
    publish(root, "squid", ceph("19.2.3-pve1", "ceph-osd"), head("bookworm", "Proxmox"))
    root.write("/etc/apt/preferences.d/ceph", "Package: ceph*\nPin: version 19.*\nPin-Priority: 1001\n")
    assert root.patch("--only=ceph-osd")[1] == []
    code, names, notes = root.patch("--dist-upgrade")
    assert (code, names, root.version("ceph-osd")) == (0, ALL, "18.2.7-pve1")
    assert [caution.subject for caution in notes.cautions] == ["trixie", "Ceph 19"]


@on_debian_12
def test_node_without_ceph_daemons_gets_the_client_of_a_later_release(root: Root) -> None:
    install(root, *NODE, *ceph("16.2.15+ds-0+deb12u1"))
    publish(root, "pve", NODE, head("bookworm", "Proxmox"))
    publish(root, "squid", ceph("19.2.3-pve1", "ceph-osd"), head("bookworm", "Proxmox"))
    code, _, notes = root.patch()
    assert (code, root.version("ceph-common"), notes.cautions) == (0, "19.2.3-pve1", [])


@on_debian_12
def test_backports_stay_in_use_while_apt_would_not_take_their_ceph(root: Root) -> None:
    install(root, Deb("tool", "1"), *ceph("16.2.15", "ceph-osd"))
    publish(root, "own", ceph("16.2.15", "ceph-osd"), head("bookworm"))
    backports = head("bookworm-backports", "Debian Backports") + "NotAutomatic: yes\nButAutomaticUpgrades: yes\n"
    publish(root, "backports", [Deb("tool", "2"), *ceph("18.2.7", "ceph-osd")], backports)
    code, names, notes = root.patch("--dry-run")
    assert (code, names, warning(notes)) == (0, sorted([*ALL, "tool"]), "")
    root.run("rm /etc/apt/sources.list.d/own.list")
    code, names, notes = root.patch("--dry-run")
    assert (code, names) == (0, ALL)
    assert "Ceph 18" in warning(notes)


@on_debian_12
def test_partly_upgraded_node_is_neither_upgraded_further_nor_offered_for_a_reboot(root: Root) -> None:
    """base-files is among the first packages of an upgrade, so the node already calls itself Debian 13."""
    claim_to_be(root, "ID=debian VERSION_ID=13 VERSION_CODENAME=trixie")
    install(root, *NODE, Deb("tool", "1"))
    publish(root, "debian", [Deb("tool", "2")], head("trixie"))
    publish(root, "pve", NEXT_NODE, head("trixie", "Proxmox"))
    code, names, notes = root.patch("--dry-run")
    assert (code, names) == (0, ALL)
    assert "partly upgraded" in warning(notes)
    assert "next_boot" in {caution.code for caution in notes.cautions}


@on_debian_12
def test_repair_of_a_partly_upgraded_system_neither_continues_the_upgrade_nor_removes_packages(root: Root) -> None:
    tool = Deb("tool", "2", depends="library (>= 2)")
    install(root, tool, Deb("library", "1"), force="--force-depends")
    publish(root, "debian", [tool, Deb("library", "2")], head("trixie"))
    assert root.patch("--repair")[:2] == (6, [])
    assert "The sources offer trixie" in root.said
    assert (root.version("tool"), root.version("library")) == ("2", "1")


@on_debian_12
def test_full_upgrade_removes_nothing_while_the_sources_of_the_installed_release_are_missing(root: Root) -> None:
    install(root, Deb("app", "1"), Deb("tool", "1"))
    publish(root, "debian", [Deb("app", "2")], head("trixie"))
    publish(root, "vendor", [Deb("tool", "2", conflicts="app (<< 2)")])
    assert root.patch("--dist-upgrade", "--dry-run")[:2] == (4, ALL)
    assert "the sources of the installed release are missing" in root.said
