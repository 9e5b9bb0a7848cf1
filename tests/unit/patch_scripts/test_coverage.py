"""Automatic updates and unchecked software on a pretended system, each beside its innocent look-alikes."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.cautions import cautions, printed

CRON, APT_TIMER, PODMAN_TIMER = (
    "service cron.service",
    "timer apt-daily-upgrade.timer",
    "timer podman-auto-update.timer",
)
UNATTENDED = {"usr/bin/unattended-upgrade": "", "etc/cron.daily/apt-compat": "", "apt-config": "interval='1'"}
CRON_APT = {"usr/sbin/cron-apt": "", "etc/cron.d/cron-apt": "0 4 * * * root /usr/sbin/cron-apt"}
ACTION, DNF = "etc/cron-apt/action.d/3-download", "etc/dnf/automatic.conf"
YUM = {"etc/yum/yum-cron.conf": "apply_updates = yes\n"}
WATCHTOWER = {"proc/7/comm": "watchtower\n", "proc/7/cmdline": "/watchtower\0", "proc/7/environ": "A=b\0"}
PODMAN = {"usr/bin/podman": "", "etc/passwd": "app:x:1000:1000::/srv/app:/bin/sh\n"}
IMAGES = "containers/storage/overlay-images/images.json"
#: What runs, the files, and what is named.
CASES: list[tuple[str, dict[str, str], str]] = [
    (APT_TIMER, UNATTENDED, "unattended-upgrades"),
    (CRON, UNATTENDED, "unattended-upgrades"),
    (CRON, UNATTENDED | {"run/systemd/system/x": ""}, ""),
    (APT_TIMER, UNATTENDED | {"apt-config": ""}, ""),
    (APT_TIMER, UNATTENDED | {"apt-config": "interval='1' enabled='0'"}, ""),
    (APT_TIMER, {"apt-config": "interval='1'"}, ""),
    ("timer dnf5-automatic.timer", {DNF: "apply_updates = True\r\n"}, "dnf-automatic"),
    ("timer dnf-automatic-install.timer", {DNF: "apply_updates = no\n"}, "dnf-automatic"),
    ("timer dnf-automatic.timer", {DNF: "# apply_updates = yes\napply_updates = no\n"}, ""),
    ("timer dnf-automatic-download.timer", {DNF: "apply_updates = yes\n"}, ""),
    (CRON, YUM | {"var/lock/subsys/yum-cron": ""}, "yum-cron"),
    (CRON, YUM, ""),
    ("timer dnf5-automatic.timer", {DNF: 'apply_updates = "yes"\r\n'}, "dnf-automatic"),
    ("timer dnf-automatic.timer", {DNF: "apply_updates='1'\n"}, "dnf-automatic"),
    ("timer dnf-automatic.timer", {DNF: 'apply_updates = "no"\n'}, ""),
    (CRON, {"etc/yum/yum-cron.conf": 'apply_updates = "yes"\n', "var/lock/subsys/yum-cron": ""}, ""),
    (CRON, {"etc/crontab": "@daily root apt-get -y upgrade >/var/log/upgrade\r\n"}, "a cron job"),
    (CRON, {"etc/crontab": "@daily root apt-get -y upgrade\r\n@daily root apt-get -y upgrade -d\r\n"}, ""),
    (CRON, CRON_APT | {ACTION: "dist-upgrade -y"}, "cron-apt"),
    (CRON, CRON_APT | {ACTION: "dist-upgrade -d -y"}, ""),
    (CRON, CRON_APT | {ACTION: "dist-upgrade -y", "etc/cron-apt/refrain": ""}, ""),
    (CRON, {"etc/crontab": "@daily root apt-get update && apt-get -qy upgrade | mail -s done root"}, "a cron job"),
    (CRON, {"etc/crontab": "@daily root apt-get -y update; apt-get -s -y upgrade\n# @daily root apt upgrade -y"}, ""),
    (CRON, {"etc/cron.d/job.disabled": "@daily root apt upgrade -y"}, ""),
    ("", {"etc/crontab": "@daily root apt upgrade -y"}, ""),
    ("", WATCHTOWER, "Watchtower"),
    ("", WATCHTOWER | {"proc/7/environ": "WATCHTOWER_MONITOR_ONLY=true\0"}, ""),
    ("", WATCHTOWER | {"proc/7/cmdline": "/watchtower\0--monitor-only\0"}, ""),
    ("", WATCHTOWER | {"proc/7/cgroup": "0::/lxc/101/ns/docker\n"}, ""),
    (PODMAN_TIMER, PODMAN | {"etc/containers/systemd/a.container": "AutoUpdate=registry"}, "podman auto-update"),
    (PODMAN_TIMER, PODMAN | {"etc/containers/systemd/a.container": ' AutoUpdate = "local"'}, "podman auto-update"),
    (PODMAN_TIMER, PODMAN | {"etc/containers/systemd/a.container": '# AutoUpdate="registry"'}, ""),
    (PODMAN_TIMER, PODMAN | {f"var/lib/{IMAGES}": "[]"}, ""),
    ("", PODMAN | {f"var/lib/{IMAGES}": '[{"id":"1"}]'}, "Podman's images"),
    ("", PODMAN | {f"srv/app/.local/share/{IMAGES}": '[{"id":"1"}]'}, "Podman's images"),
    (
        "",
        PODMAN | {f"var/lib/{IMAGES}": '[{"id":"1"}]', "etc/nanny-ops/update.d/pods": "exec podman auto-update"},
        "Podman's images without an updater",
    ),
    ("", {"var/lib/snapd/snaps/nextcloud_7.snap": ""}, "snaps"),
    ("", {"var/lib/snapd/snaps/core22_7.snap": ""}, ""),
]


@pytest.mark.parametrize(("running", "files", "named"), CASES)
def test_only_what_is_active_is_named(
    awk: Path, tmp_path: Path, running: str, files: dict[str, str], named: str
) -> None:
    files = files | {"bin/apt-config": f"#!/bin/sh\ncat {tmp_path}/apt-config\n"}
    text = f"chmod -R +x $root; PATH=$root/bin:$PATH profile_before='{running} running - -'; report_coverage"
    found = cautions(printed(awk, tmp_path, ("coverage",), text, files))
    assert [caution.subject for caution in found] == ([named] if named else [])
