"""Copies of the control plane's backups on its node, which outlast the container."""

import re
import shlex

from nanny_ops.installer.container import NOTE
from nanny_ops.installer.host import Host

JOB, COPIES = "/etc/cron.hourly/nanny-ops-backup-copy", "/var/backups/nanny-ops-copies"
NAME = r"nanny-ops-[0-9]{8}T[0-9]{6}Z\.tar\.gz"
#: The member of a backup that has the id of its data directory.
HOME = "data/playbooks/home"
#: The container may have been taken over, so the node checks the name, bounds size and time, and unpacks nothing.
_SCRIPT = r"""#!/bin/bash
# Copies the newest backup of nanny-ops out of its container, and keeps 3. './run install' writes this file anew.
set -euo pipefail
umask 077
vmid={vmid}
away="{copies}/.away-$vmid"
if ! config=$(pct config $vmid 2>/dev/null); then
    # One mail after a day, since a maintenance moves the container away for some hours.
    mkdir -p "{copies}"
    [[ -e $away ]] || touch "$away"
    [[ $(find "$away" -empty -mmin +1440) ]] || exit 0
    echo "Container $vmid has left this node, so the backups of nanny-ops are not copied." \
        "If it has moved, run './run install' on its new node." | tee "$away" >&2
    exit 1
fi
rm -f "$away"
[[ $config == *'{note}'* && $(pct status $vmid) == *running* ]] || exit 0
inside() {{ timeout --kill-after=10 1800 pct exec $vmid -- "$@" </dev/null 2>/dev/null; }}
name=$(inside ls {source} | head -c 1M | grep -aEx '{name}' | sort | tail -n 1) || exit 0
# Each container has its own folder, so that the backups of an empty successor displace none of a lost one.
[[ $config =~ hwaddr=([0-9A-Fa-f:]+) ]] && mac=${{BASH_REMATCH[1]//:/}} || mac=0
mkdir -p "{copies}/$vmid-$mac"
cd "{copies}/$vmid-$mac"
[[ ! -e $name ]] || exit 0
part=$(mktemp .part.XXXXXX)
trap 'rm -f "$part"' EXIT
room=$(($(df --output=avail --block-size=1 . | tail -n 1) / 10))
if ! inside cat {source}/"$name" | head -c $room >"$part" || (($(stat -c %s "$part") >= room)); then
    echo "$name was not copied from container $vmid: it is unreadable, or needs over a tenth of the room in $PWD." >&2
    exit 1
fi
sync "$part"
mv "$part" "$name"
# A control plane that has lost its data directory starts as a new one, and its backups must not displace all others.
home=$(inside tar -xzOf {source}/"$name" {home} | head -c 100 | tr -cd 'a-z0-9-') || home=
if [[ $home ]]; then
    if [[ -s .last ]] && read -r last_home last <.last && [[ $last_home != "$home" && -e $last ]]; then
        mkdir -p earlier
        mv "$last" earlier/
        ls -t earlier/nanny-ops-*.tar.gz | tail -n +4 | xargs -r rm --
        echo "nanny-ops in container $vmid has another data directory than at its last backup." \
            "If its data is lost, restore $PWD/earlier/$last; otherwise you may delete that file." >&2
    fi
    echo "$home $name" >.last
fi
ls -t nanny-ops-*.tar.gz | tail -n +4 | xargs -r rm --
"""


def script(vmid: int, source: str) -> str:
    """Return the job for a container; ``source`` is its directory of backups."""
    return _SCRIPT.format(vmid=vmid, note=NOTE, source=shlex.quote(source), name=NAME, copies=COPIES, home=HOME)


def set_up(node: Host, vmid: int, source: str) -> None:
    """Write the job; cron mails its errors to root. Raises MachineError."""
    node.write_program(JOB, script(vmid, source))


def newest(node: Host) -> str:
    """Return the path of the newest copy, empty if there is none. Raises MachineError."""
    found = [
        (name, f"{COPIES}/{folder}/{name}")
        for folder in node.files_in(COPIES)
        if not folder.startswith(".")
        for name in node.files_in(f"{COPIES}/{folder}")
        if re.fullmatch(NAME, name)
    ]
    return max(found)[1] if found else ""


def restore_commands(vmid: int, copy: str) -> str:
    """Return the commands with which root on the node restores a copy in a container."""
    return (
        f"pct push {vmid} {copy} /root/backup.tar.gz --perms 0600\n"
        f"pct exec {vmid} -- systemctl stop nanny-ops\n"
        f"pct exec {vmid} -- nanny-ops-admin db restore --force /root/backup.tar.gz\n"
        f"pct exec {vmid} -- systemctl start nanny-ops"
    )
