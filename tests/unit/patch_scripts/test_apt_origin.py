"""Whether an update is the distribution's own within one release, by the output of apt-cache policy."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.safeguard

REPOSITORIES = {
    "main": "v=12.11,o=Debian,a=oldstable,n=bookworm,l=Debian",
    "security": "v=12,o=Debian,a=oldstable-security,n=bookworm-security,l=Debian-Security",
    "backports": "o=Debian Backports,a=oldstable-backports,n=bookworm-backports,l=Debian Backports",
    "trixie": "v=13.1,o=Debian,a=stable,n=trixie,l=Debian",
    "pgdg": "o=apt.postgresql.org,a=bookworm-pgdg,n=bookworm-pgdg,l=PostgreSQL for Debian/Ubuntu repository",
    "pve": "o=Proxmox,a=stable,n=bookworm,l=Proxmox Debian Repository",
    "pve-next": "o=Proxmox,a=stable,n=trixie,l=Proxmox Debian Repository",
    "squid": "o=Proxmox,a=stable,n=bookworm,l=Proxmox Ceph 19 Squid Debian Repository",
    "ceph-reef": "o=Proxmox,a=stable,n=bookworm,l=Proxmox Debian Repository",
    "bare": "",
    "lookalike": "o=Debian Multimedia,a=oldstable,n=bookworm",
    "nameless": "o=Debian,a=stable",
    "jammy": "v=22.04,o=Ubuntu,a=jammy,n=jammy,l=Ubuntu",
    "jammy-security": "v=22.04,o=Ubuntu,a=jammy-security,n=jammy,l=Ubuntu",
    "jammy-backports": "v=22.04,o=Ubuntu,a=jammy-backports,n=jammy,l=Ubuntu",
}
#: The update, the installed version and an older one, each with the repositories that have it.
DEBIAN = {
    "15.20-0+deb12u1 security, 15.18-0+deb12u1 main": "distribution",
    "15.20-0+deb12u1 pgdg security, 15.19-0+deb12u1": "distribution",
    "1:10.11.4-1~deb12u1 main, 1:10.11.3-1": "distribution",
    "1:10.11.4-1~deb12u1 main, 1:10.5.9-1": "unknown",
    "1:10.11.4-1~deb12u1 main, 1:10.5.23-0+deb11u1": "other_release",
    "1:10.11.4-1~deb12u1 main, 1:10.11.2+maria~deb12": "unknown",
    "15.20-0+deb12u1 security, 15.18-1.pgdg120+1 pgdg": "vendor",
    "15.20-1.pgdg120+1 pgdg, 15.18-0+deb12u1 main": "vendor",
    "4.22-1~bpo12+1 backports, 4.17-0+deb12u1 main": "backport",
    "4.23-0+deb12u1 security, 4.22-1~bpo12+1, 4.17-1 main": "backport",
    "5:8.0.2-3 trixie, 5:7.0.15-1~deb12u7 main": "other_release",
}
UBUNTU = {
    "14.19-0ubuntu0.22.04.1 jammy-security, 14.18-0ubuntu0.22.04.1, 14.2-1ubuntu1 jammy": "distribution",
    "1:10.6.22-0ubuntu0.22.04.1 jammy-security, 1:10.3.39-0ubuntu0.20.04.2": "unknown",
    "2.2.1-0ubuntu1~22.04.1 jammy-security, 1.7.28-0ubuntu1~22.04.1, 1.5.9-0ubuntu3 jammy": "vendor",
    "8.0.21-0ubuntu1~22.04.1 jammy-security, 8.0.20-0ubuntu1~22.04.1": "distribution",
    "8.0.21-0ubuntu1~22.04.1 jammy-security, 8.0.20-0ubuntu1~22.04.1~ppa1": "unknown",
    "2025b-0ubuntu0.22.04.1 jammy-security, 2022a-0ubuntu1 jammy": "distribution",
    "2.4.5ubuntu0.1 jammy-security, 2.4.5 jammy": "distribution",
    "346-1~bpo22.04.1 jammy-backports, 264-1 jammy": "backport",
}


def origins(awk: Path, work: Path, cases: dict[str, str], number: str, codename: str) -> dict[str, str]:
    def index(name: str) -> str:
        return f"500 http://mirror.example/ {name}/main amd64 Packages"

    policy, plan = ["Package files:", " 100 /var/lib/dpkg/status", "     release a=now"], []
    for name, release in REPOSITORIES.items():
        described = [f"     release {release},c=main,b=amd64"] if release else []
        policy += [f" {index(name)}", *described, "     origin mirror.example"]
    for count, case in enumerate(cases):
        table = [entry.split() for entry in case.split(", ")]
        new, old = table[0][0], table[1][0]
        plan.append(f"p{count}\t{old}\t{new}\n")
        policy += [f"p{count}:", f"  Installed: {old}", f"  Candidate: {new}", "  Version table:"]
        for version, *names in table:
            policy += [f" {'***' if version == old else '   '} {version} 500", *(f"        {index(n)}" for n in names)]
            if version == old:
                policy.append("        100 /var/lib/dpkg/status")
    (work / "policy").write_text("\n".join(policy) + "\n")
    (work / "plan").write_text("".join(plan))
    release = f"release() {{ case $1 in VERSION_ID) echo {number} ;; VERSION_CODENAME) echo {codename} ;; esac; }}"
    lines = call(awk, ("save", "apt_policy", "apt_origin"), f'{release}\nupdate_origins "$work/plan"', work)
    return {case: line.split("\t")[1] for case, line in zip(cases, lines, strict=True)}


def test_origins_of_updates_on_debian(awk: Path, tmp_path: Path) -> None:
    assert origins(awk, tmp_path, DEBIAN, "12", "bookworm") == DEBIAN


def test_proxmox_is_an_origin_within_one_release_and_without_ceph(awk: Path, tmp_path: Path) -> None:
    cases = {
        "5.3.1 pve, 5.2.7 pve": "proxmox",
        "9.2.0-5 pve, 8.1.5-6": "proxmox",
        "6.0.0-pve2 pve, 5.0.3-1 main": "proxmox",
        "5.3.1 pve, 5.2.7 pgdg": "vendor",
        "6.0.9 pve-next, 5.3.1 pve": "other_release",
        "19.2.2-pve1 squid, 19.2.1-pve3 squid": "vendor",
        "18.2.7-pve1 ceph-reef, 18.2.6-pve1": "vendor",
    }
    assert origins(awk, tmp_path, cases, "12", "bookworm") == cases


def test_origins_of_updates_on_ubuntu(awk: Path, tmp_path: Path) -> None:
    assert origins(awk, tmp_path, UBUNTU, "22.04", "jammy") == UBUNTU


def test_no_update_of_debian_testing_is_within_a_stable_release(awk: Path, tmp_path: Path) -> None:
    cases = {"8.0-1 trixie, 7.0-1 trixie": "unknown"}
    assert origins(awk, tmp_path, cases, "", "trixie") == cases


def test_an_update_of_unknown_origin_does_not_count_as_the_distributions(awk: Path, tmp_path: Path) -> None:
    cases = {
        "15.20-0+deb12u1, 15.18-0+deb12u1 main": "unknown",
        "15.20-0+deb12u1 bare, 15.18-0+deb12u1 main": "vendor",
        "15.20-0+deb12u1 lookalike, 15.18-0+deb12u1 main": "vendor",
        "15.20-0+deb12u1 nameless, 15.18-0+deb12u1 main": "unknown",
        "15.20-0+deb12u1 security, 15.18-0+deb12u1 trixie": "other_release",
        "15.20-1 security, 15.18-1": "unknown",
        "15.20-0+deb12u1 security, 15.18-0ppa1, 15.17-1 main": "unknown",
        "15.20-0+deb12u1 security, 15.18-1.pgdg120+1, 15.17-1.pgdg120+1 pgdg": "unknown",
    }
    assert origins(awk, tmp_path, cases, "12", "bookworm") == cases
