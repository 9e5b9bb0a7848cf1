"""The known breakages between Debian 12 and 13, each by the facts that show it."""

import pytest

from nanny_ops.machine.release import trixie
from nanny_ops.machine.release.facts import Facts
from nanny_ops.machine.release.shell import Rows
from nanny_ops.machine.release.simulation import Simulation
from nanny_ops.protocol.readiness import CHECKS

SYSTEMD: Rows = {"systemd": [""]}
GRUB: Rows = {"package": ["ii \tgrub-pc"]}
PHP: Rows = {"package": ["ii \tphp8.2-common", "ii \tphp8.2-fpm"]}


def levels(
    rows: Rows, removals: tuple[str, ...] = (), installs: tuple[str, ...] = (), *, boots: bool = True
) -> list[str]:
    checks = list(trixie.checks(Facts(rows), removals, installs, boots=boots))
    assert all(check.name in CHECKS and check.remedy for check in checks)
    return [f"{check.name} {check.level}" for check in checks]


def boot(size: int, free: int) -> Rows:
    return {"space": [f"/boot\t/boot\t{size * 1024}\t{free * 1024}"]}


@pytest.mark.parametrize(
    ("rows", "found"),
    [
        ({"package": ["ii \tdovecot-core", "hi \trabbitmq-server"]}, ["rabbitmq blocker", "dovecot blocker"]),
        ({"package": ["rc \tdovecot-core", "ii \tmariadb-server"]}, ["mariadb attention"]),
        ({"cluster": ["15/main", "17/new"]}, ["postgresql attention"]),
        ({"venv": ["/opt/app/venv"], "venv_unfinished": [""]}, ["python-venv attention", "python-venv unknown"]),
        ({"package": ["ii \tpdns-recursor"], "old_recursor": ["recursor.conf"]}, ["pdns-recursor blocker"]),
        ({"package": ["rc \tpdns-recursor"], "old_recursor": ["recursor.conf"]}, []),
        ({"architecture": ["i386"]}, ["i386 blocker"]),
        ({"domain_controller": [""], "package": ["ii \tsamba"]}, ["samba-ad-dc blocker"]),
        ({"domain_controller": [""], "package": ["ii \tsamba", "ii \tsamba-ad-dc"]}, []),
        (SYSTEMD | {"sysctl": ["net.ipv4.ip_forward=1"]}, ["sysctl blocker"]),
        (SYSTEMD | {"sysctl": ["net.ipv4.ip_forward=0"]}, ["sysctl attention"]),
        (SYSTEMD | {"sysctl": ["net.ipv4.ip_forward=1"], "sysctl_kept": ["net.ipv4.ip_forward=1"]}, []),
        (SYSTEMD | {"tmp_files": ["2"]}, ["tmp attention"]),
        ({"tmp_files": ["2"], "sysctl": ["a=1"]}, []),
        (boot(1000, 299), ["boot-space blocker"]),
        (boot(456, 310), ["boot-space attention"]),
        (boot(740, 600), []),
        ({"space": ["/boot\t/\t1024\t1"]}, []),
        ({"encrypted": [""], "interface": ["ens18"]}, ["cryptsetup blocker", "interface-names attention"]),
        ({"venv": ["/opt/app", "/root/.local/pipx/venvs/borg"]}, ["python-venv attention"] * 2),
        (
            {"module": ["pip\t/usr/local/lib\ta-1.dist-info", "pip\t/root\tb", "gem\t/var/lib\tc"]},
            ["modules attention"] * 2,
        ),
        ({"old_zone": ["US/Eastern in /etc/crontab"]}, ["time-zone attention"]),
        ({"old_zone": ["America/Montreal in /etc/crontab"]}, []),
        (GRUB | {"grub_missing": ["/dev/vda"]}, ["grub-disk blocker"]),
        (GRUB | {"grub_no_disk": [""]}, ["grub-disk blocker"]),
        (GRUB | {"grub_no_disk": [""], "grub_unread": [""]}, ["grub-disk unknown"]),
        ({"grub_no_disk": [""]}, []),
        (
            {"plain_crypt": ["data"], "slapd_ciphers": ["/etc/ldap/slapd.conf"]},
            ["slapd attention", "cryptsetup blocker"],
        ),
        ({"package": ["ii \tbacula-director", "ii \tstrongswan-charon"]}, ["bacula attention", "strongswan attention"]),
    ],
)
def test_each_breakage_is_found_by_its_facts(rows: Rows, found: list[str]) -> None:
    assert levels(rows) == found


def test_a_container_has_no_checks_of_kernel_and_boot() -> None:
    rows = boot(100, 1) | {"encrypted": [""], "interface": ["ens18"], "architecture": ["i386"]}
    assert levels(rows, boots=False) == ["i386 attention"]


def test_cryptsetup_is_no_blocker_if_the_upgrade_installs_it() -> None:
    assert levels({"encrypted": [""]}, installs=("systemd-cryptsetup",)) == []


def test_php_blocks_only_if_a_site_would_lose_it() -> None:
    named, old, new = PHP | {"php_socket": ["/etc/nginx/sites-enabled/shop"]}, ("php8.2-fpm",), ("php8.4-fpm",)
    assert levels(PHP, old, new) == ["php attention"]
    assert levels(named, old, new) == ["php-socket blocker", "php attention"]
    assert levels(PHP, old) == ["php blocker", "php attention"]
    assert levels(named) == [], "another repository keeps PHP 8.2"


def test_libraries_that_are_only_renamed_are_no_removals() -> None:
    removed = [
        "libssl3",
        "libaio1",
        "libdb5.3",
        "libuv1:i386",
        "libhogweed6",
        "libxmlsec1-openssl",
        "libgpgme11",
        "ntp",
    ]
    installs = ["libssl3t64", "libaio1t64", "libdb5.3t64", "libuv1t64:i386", "libhogweed6t64", "libxmlsec1t64-openssl"]
    assert Simulation({}, {}, {}, {"remove": removed, "install": installs}).removals == ["libgpgme11", "ntp"]
