# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What runs on a target, as POSIX sh: it needs no Python there, and works under dash, busybox ash and bash.

Each program takes a mark as its first argument and prefixes its reply lines with it, so that a login banner or a
message of ssh is never mistaken for a reply.
"""

from __future__ import annotations

import shlex

from ansible_collections.nanny.ops.plugins.plugin_utils.carried import DATA

#: The directory of a run: private, and on disk, since outputs may exceed a small container's memory.
FOLDER = "/var/tmp/nanny-ops-agentless"  # noqa: S108  created with mode 0700, trusted only if root owns it
#: Held while a run starts and for as long as its connection lasts; empty, and removed by a reboot.
LOCK = "/run/nanny-ops-patch.lock"

#: Identifies a boot. A container has its host's boot id, so the start time of its first process is used.
INSPECT = """
mark=$1
for file in /etc/os-release /usr/lib/os-release; do
    if [ -r "$file" ]; then printf '%s system\\n' "$mark"; cat "$file"; echo; break; fi
done
read -r boot </proc/sys/kernel/random/boot_id
read -r line </proc/1/stat
set -- ${line##*) }
printf '%s life %s-%s\\n' "$mark" "$boot" "${20}"
printf '%s end\\n' "$mark"
"""

_REPORT = """
print_result() {
    seconds=$(($(date -r "$folder/code" +%s || echo 0) - $(date -r "$folder/mark" +%s || echo 0)))
    printf '%s code %s %s\\n' "$mark" "$1" "$seconds"
    for stream in stdout stderr; do
        printf '%s %s\\n' "$mark" "$stream"
        [ ! -r "$folder/$stream" ] || tail -c "$cap" "$folder/$stream"
        echo
    done
    printf '%s end\\n' "$mark"
}
no() { printf '%s refused %s\\n' "$mark" "$(echo "$*" | tr '\\n' ' ')"; printf '%s end\\n' "$mark"; exit 0; }
"""

#: Arguments: mark, folder, bytes to send of each output, lock, SHA-256, seconds, the bundled programs that supervise
#: and halt a run, the script's command. The script comes on stdin. A run whose connection was lost continues without
#: the lock, and is recognised by the process recorded in its folder.
BEGIN = (
    DATA["alive"]
    + _REPORT
    + """
mark=$1 folder=$2 cap=$3 lock=$4 sha256=$5 limit=$6 supervise=$7 halt=$8
shift 8
[ "$(id -u)" = 0 ] || no root
for need in chmod date flock id mkdir rm touch NEEDED; do command -v "$need" >/dev/null || no lacks "$need"; done
mask=$(umask)
umask 077
touch "$lock" 2>/dev/null || no lacks "$lock"
exec 9>"$lock"
flock -n 9 || no busy
for other in "${folder%-*}"-*; do
    if [ -d "$other" ] && [ ! -L "$other" ] && [ -O "$other" ] && alive "$other"; then no busy; fi
done
error=$({ rm -rf -- "$folder" && mkdir -m 0700 -- "$folder" && printf '%s' "$mark" >"$folder/mark" &&
    cat >"$folder/script" && chmod 0700 "$folder/script"; } 2>&1) || no folder "$error"
sum=$(sha256sum <"$folder/script")
[ "${sum%% *}" = "$sha256" ] || no torn
command -v "$1" >/dev/null || no interpreter "$1"
umask "$mask"
setsid sh -c "$supervise" "$folder" "$limit" "$@" </dev/null >/dev/null 2>&1 9>&- &
wait $!
code=$?
case $code in 124 | 137 | 143) sh -c "$halt" sh "$folder" 9>&- ;; esac
print_result "$code"
""".replace("NEEDED", DATA["needed"])
)

#: Arguments: mark, folder, bytes, seconds. Waits for the end of a run whose connection was lost, and reports it.
COLLECT = (
    DATA["alive"]
    + _REPORT
    + """
mark=$1 folder=$2 cap=$3 left=$4
[ "$(cat "$folder/mark" 2>/dev/null)" = "$mark" ] || no gone
while [ ! -r "$folder/code" ] && alive "$folder" && [ "$left" -gt 0 ]; do
    sleep 2
    left=$((left - 2))
done
[ -r "$folder/code" ] || no gone
print_result "$(cat "$folder/code")"
"""
)

#: Arguments: mark, folder. Removes a run's files, unless they now belong to another run.
CLEAR = """
[ "$(cat "$2/mark" 2>/dev/null)" != "$1" ] || rm -rf -- "$2"
printf '%s end\\n' "$1"
"""

#: Arguments: mark, the root folder. Refuses if the reboot of a Proxmox VE node would take data from other nodes or have
#: them fenced. These are the questions of the agent's check, which is not installed here.
CAN_BE_SPARED = r"""
mark=$1 root=$2
no() { printf '%s refused needed %s\n%s end\n' "$mark" "$(echo "$1" | tr '\n' ' ')" "$mark"; exit 0; }
nodes=$(grep -c '^[[:space:]]*nodeid:' "$root/etc/corosync/corosync.conf" 2>/dev/null)
[ $? -le 1 ] || [ ! -e "$root/etc/corosync/corosync.conf" ] || no "/etc/corosync/corosync.conf cannot be read."
if [ "${nodes:-0}" -gt 1 ] && command -v pvecm >/dev/null; then
    [ -e "$root/etc/pve/corosync.conf" ] || no "/etc/pve is not mounted, so the use of HA is unknown."
    guests=$(grep -c '^\(vm\|ct\):' "$root/etc/pve/ha/resources.cfg" 2>/dev/null)
    [ $? -le 1 ] || [ ! -e "$root/etc/pve/ha/resources.cfg" ] || no "/etc/pve/ha/resources.cfg cannot be read."
    managers=$(timeout 60 ha-manager status 2>/dev/null </dev/null) || no "'ha-manager status' failed."
    # A local manager keeps its watchdog for about ten minutes after its last resource was removed.
    armed=$(echo "$managers" | grep -c '^lrm .*\((active,\|watchdog active\)')
    if [ "$((${guests:-0} + armed))" -gt 0 ] && ! echo "$managers" | grep -q '^fencing disarmed'; then
        timeout 60 pvecm status 2>/dev/null | awk '/^Total votes:/ { total = $3 } /^Quorum:/ { needed = $2 }
            /\(local\)/ { own = $2 } END { exit !(needed && (total < needed || total - own >= needed)) }' ||
            no "'pvecm status' shows no quorum without this node, and HA resets a node without quorum."
    fi
    for service in mon osd mds; do
        set --
        for folder in "$root/var/lib/ceph/$service"/ceph-*; do
            [ ! -e "$folder/keyring" ] || set -- "$@" "${folder#"$root/var/lib/ceph/$service"/ceph-}"
        done
        [ $# = 0 ] || said=$(timeout 60 ceph "$service" ok-to-stop "$@" 2>&1 >/dev/null </dev/null) ||
            no "'ceph $service ok-to-stop $*' said: ${said:-nothing}"
    done
fi
printf '%s end\n' "$mark"
"""

#: Arguments: mark. Starts a reboot that does not wait for this connection to end.
RESTART = """
mark=$1
set -- reboot
if [ -d /run/systemd/system ] && command -v systemctl >/dev/null; then set -- systemctl reboot; fi
command -v "$1" >/dev/null || { printf '%s refused lacks %s\n%s end\n' "$mark" "$1" "$mark"; exit 0; }
setsid sh -c 'sleep 2; exec "$@"' sh "$@" </dev/null >/dev/null 2>&1 &
printf '%s end\\n' "$mark"
"""


def command(program, mark, *arguments, environment=None):
    """Return the command line that runs a program with the scripts' environment plus ``environment``."""
    values = {**DATA["environment"], **(environment or {})}
    settings = ["%s=%s" % pair for pair in sorted(values.items())]
    argv = ["env", "-i", *settings, "sh", "-c", program, "sh", mark, *map(str, arguments)]
    return " ".join(map(shlex.quote, argv))


def parse_reply(stdout, mark):
    """Parse a program's output: for each keyword the rest of its line and the lines below; {} if truncated."""
    values = {}
    for chunk in ("\n" + stdout).split("\n" + mark + " ")[1:]:
        head, _sign, body = chunk.partition("\n")
        word, _sign, rest = head.partition(" ")
        values[word.strip()] = (rest.strip(), body)
    return values if "end" in values else {}
