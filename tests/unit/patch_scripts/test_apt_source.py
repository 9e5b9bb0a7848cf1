"""The advice for a repository that cannot be refreshed names the files and hosts of the system at hand."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.cautions import DEBIAN, UBUNTU, printed

PARTS = "etc/apt/sources.list.d"
ENTERPRISE = "https://enterprise.proxmox.com/debian"
VENDOR = "https://vendor.example/apt"
KEY = "ADA09A0E9B80ACCCE8FE6BB65345B8BF43403B93"
SQV = "Sub-process /usr/bin/sqv returned an error code (1), error message is:"


def stanza(uri: str, more: str = "") -> str:
    return f"Types: deb\nURIs: {uri}\nSuites: trixie\nComponents: main\n{more}\n"


def advice(awk: Path, folder: Path, failure: str, files: dict[str, str], update: str = "") -> str:
    files = {"dead": f"{failure}\tx_\t\n", "update": update, **files}
    (line,) = printed(awk, folder, ("apt_source",), 'with_advice <"$work/dead"', files)
    return line.split("\t")[0]


def test_refused_source_of_ceph_is_named_and_not_that_of_proxmox_ve(awk: Path, tmp_path: Path) -> None:
    files = {
        f"{PARTS}/a-disabled.sources": stanza(f"{ENTERPRISE}/ceph-squid", "Enabled: false\n"),
        f"{PARTS}/ceph.sources": stanza(f"{ENTERPRISE}/ceph-squid/").replace("\n", "\r\n"),
        f"{PARTS}/pve-enterprise.sources": stanza(f"{ENTERPRISE}/pve", "Enabled: no\n"),
    }
    found = advice(awk, tmp_path, f"{ENTERPRISE}/ceph-squid trixie (401 Unauthorized)", files)
    assert f"'Enabled: no' for it in {tmp_path}/{PARTS}/ceph.sources" in found
    assert "debian/ceph-squid with the component no-subscription" in found
    assert "pve-" not in found.replace(str(tmp_path), "")


def test_refused_line_of_a_backup_server_gets_its_own_component(awk: Path, tmp_path: Path) -> None:
    files = {f"{PARTS}/pbs-enterprise.list": f"deb {ENTERPRISE}/pbs trixie pbs-enterprise\n"}
    failure = f"{ENTERPRISE}/pbs trixie (401 Unauthorized)"
    found = advice(awk, tmp_path, failure, files)
    assert f"comment out its line in {tmp_path}/{PARTS}/pbs-enterprise.list" in found
    assert "pbs-no-subscription" in found
    files["etc/apt/sources.list"] = "deb http://download.proxmox.com/debian/pbs trixie pbs-no-subscription\n"
    assert "pbs-no-subscription" not in advice(awk, tmp_path, failure, files)


@pytest.mark.parametrize(
    ("reason", "words"),
    [
        ("The following signatures were invalid: EXPKEYSIG 5345B8BF43403B93 Vendor (apt)", "43403B93 has expired"),
        (f"{SQV} Signing key on {KEY} is bad: The primary key is not live because: Expired on 2026-01-23", "expired"),
        (f"{SQV} Signing key on {KEY} is not bound: because: SHA1 is not considered secure since 2026", "SHA-1"),
        (f"{SQV} Missing key {KEY}, which is needed to verify signature", "does not have"),
        ("the public key is not available: NO_PUBKEY 5345B8BF43403B93", "does not have"),
    ],
)
def test_bad_key_is_explained_with_its_file(awk: Path, tmp_path: Path, reason: str, words: str) -> None:
    files = {f"{PARTS}/vendor.list": f"deb [arch=amd64 signed-by=/etc/apt/keyrings/v.gpg] {VENDOR}/ trixie main\n"}
    found = advice(awk, tmp_path, f"{VENDOR} trixie ({reason})", files)
    assert found.startswith(f"{VENDOR} trixie (it")
    assert words in found
    assert found.endswith(" as /etc/apt/keyrings/v.gpg)")


@pytest.mark.parametrize(
    ("system", "uri", "suite", "words"),
    [
        (UBUNTU, "http://de.archive.ubuntu.com/ubuntu", "noble", "old-releases.ubuntu.com"),
        (DEBIAN, "http://deb.debian.org/debian", "trixie", "archive.debian.org"),
        (DEBIAN, "http://deb.debian.org/debian", "trixie-backports", "comment out its line"),
        (DEBIAN, "http://security.debian.org/debian-security", "trixie/updates", "now called trixie-security"),
        (DEBIAN, VENDOR, "trixie", "comment out its line"),
    ],
)
def test_advice_for_a_missing_suite_fits_its_host(
    awk: Path, tmp_path: Path, system: str, uri: str, suite: str, words: str
) -> None:
    files = {"etc/os-release": system, "etc/apt/sources.list": f"deb {uri} {suite} main\n"}
    update = f"E: The repository '{uri} {suite} Release' does not have a Release file.\n"
    found = advice(awk, tmp_path, f"{uri} {suite} (404 Not Found)", files, update)
    assert words in found
    assert found.endswith("/etc/apt/sources.list)")


def test_ubuntu_with_only_its_cd_rom_is_told_the_hosts_of_ubuntu(awk: Path, tmp_path: Path) -> None:
    files = {"etc/os-release": UBUNTU, "etc/apt/sources.list": "deb cdrom:[Ubuntu 24.04 (2024)]/ noble main\n"}
    found = advice(awk, tmp_path, "cdrom://[Ubuntu 24.04 (2024)] noble (Please use apt-cdrom)", files)
    assert "comment out its line" in found
    assert "security.ubuntu.com" in found
    assert "debian" not in found.replace(str(tmp_path), "")
