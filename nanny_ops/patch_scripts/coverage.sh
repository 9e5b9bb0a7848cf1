# shellcheck shell=sh disable=SC2034,SC2154
# Report what lies outside a patch: the target's own automatic updates, and software whose updates no script checks.
#
# Nothing is changed, and neither Podman nor snapd is started. Timers and services are taken from the profile, so
# without one they are not named. A text is the same on all targets where it can be, since plans and reports group by it.

report_coverage() {
    report_unattended_upgrades
    report_dnf_automatic
    report_cron_updates
    report_watchtower
    report_podman
    report_snaps
}

automatic_updates() { # program, how to end it
    caution automatic_updates "$1" '' "Updates are also installed by $1, without a snapshot or a health check, and in spite of holds without a pin. To end that, $2"
}
ended_by() { # program, command
    automatic_updates "$1" "run '$2' there as root."
}
is_running() { # timer or service, name
    case "
$profile_before" in *"
$1 $2 running "*) ;; *) return 1 ;; esac
}
timer_fires() { # name without ".timer"
    is_running timer "$1.timer" && [ "$(readlink "$root/etc/systemd/system/$1.service")" != /dev/null ]
}
cron_runs() {
    for cron_name in cron crond cronie; do
        if is_running service "$cron_name" || is_running service "$cron_name.service"; then return 0; fi
    done
    return 1
}

report_unattended_upgrades() (
    [ -x "$root/usr/bin/unattended-upgrade" ] || exit 0
    enabled=1 interval=0
    eval "$(apt-config shell enabled APT::Periodic::Enable interval APT::Periodic::Unattended-Upgrade 2>/dev/null)"
    [ "$enabled" != 0 ] && [ "$interval" != 0 ] || exit 0
    if timer_fires apt-daily-upgrade; then
        ended_by unattended-upgrades 'systemctl disable --now apt-daily-upgrade.timer'
    elif [ ! -d "$root/run/systemd/system" ] && [ -x "$root/etc/cron.daily/apt-compat" ] && cron_runs; then
        automatic_updates unattended-upgrades "add the line 'APT::Periodic::Unattended-Upgrade \"0\";' to /etc/apt/apt.conf."
    fi
)

applies_updates() { # dnf or yum, configuration files; the last value counts
    truth='(yes|true|on|1)'
    # Only dnf takes the quotes off a value.
    if [ "$1" = dnf ]; then truth="($truth|\"$truth\"|'$truth')"; fi
    shift
    grep -s -h '^apply_updates[[:space:]]*=' "$@" | tail -n 1 | grep -q -i -E "=[[:space:]]*${truth}[[:space:]]*\$"
}
report_dnf_automatic() (
    timers=''
    if timer_fires dnf-automatic-install; then timers=' dnf-automatic-install.timer'; fi
    for timer in dnf-automatic dnf5-automatic; do
        timer_fires "$timer" || continue
        if applies_updates dnf "$root/usr/share/dnf5/dnf5-plugins/automatic.conf" "$root/etc/dnf/dnf5-plugins/automatic.conf" \
            "$root/etc/dnf/automatic.conf"; then timers="$timers $timer.timer"; fi
    done
    [ -z "$timers" ] || ended_by dnf-automatic "systemctl disable --now$timers"
)

# awk: whether a command line upgrades without asking, and neither simulates nor only downloads.
# cron leaves the CR of a CRLF on the last word, and apt rejects such an "upgrade" or "-y".
# shellcheck disable=SC2016 # these are awk's
awk_upgrades='function upgrades(line) {
    line = " " line " "; gsub(/\t/, " ", line)
    if (line ~ / (-[qyuV]*[ds][qyuV]*|--download-?only|--simulate|--dry-run|--just-print|--print-uris)[ \r]/) return 0
    if (line ~ /[ \/]apk (.* )?upgrade /) return 1
    return line ~ /[ \/](apt(-get)? (.* )?(dist-|full-)?upgrade|(dnf|yum) (.* )?up(grade|date)) / && line ~ / (-[quV]*y[quV]*|-qq|--yes|--assume-?yes) /
}
{ sub(/#.*/, ""); count = split($0, commands, /[;&|]/); for (i = 1; i <= count; i++) if (upgrades(program commands[i])) { print FILENAME; exit } }'

report_cron_updates() (
    cron_runs || exit 0
    # The service of yum-cron only makes this file, which its jobs ask for.
    if [ -e "$root/var/lock/subsys/yum-cron" ]; then
        if applies_updates yum "$root/etc/yum/yum-cron.conf" || applies_updates yum "$root/etc/yum/yum-cron-hourly.conf"; then
            ended_by yum-cron 'systemctl disable --now yum-cron'
        fi
    fi
    if cron_apt_is_scheduled && [ -n "$(upgrading_file 'apt-get ' "$root"/etc/cron-apt/action.d/*)" ]; then
        ended_by cron-apt 'touch /etc/cron-apt/refrain'
    fi
    table=$(upgrading_file '' "$root/etc/crontab" "$root"/etc/cron.d/* "$root/var/spool/cron/crontabs/root" "$root/var/spool/cron/root")
    [ -z "$table" ] || automatic_updates 'a cron job' "remove its line from ${table#"$root"}."
)
cron_apt_is_scheduled() {
    [ -x "$root/usr/sbin/cron-apt" ] && [ ! -e "$root/etc/cron-apt/refrain" ] || return 1
    [ -x "$root/etc/cron.daily/cron-apt" ] || grep -q -s '^[^#]*/cron-apt' "$root/etc/cron.d/cron-apt"
}
upgrading_file() { # text before each line, files: print the first with a command that upgrades
    before=$1 && shift
    for file in "$@"; do
        shift
        # Debian's cron and cron-apt pass over names such as "job.disabled".
        case ${file##*/} in *[!A-Za-z0-9_-]*) continue ;; esac
        if [ -f "$file" ] && [ -r "$file" ]; then set -- "$@" "$file"; fi
    done
    [ $# -eq 0 ] || awk -v program="$before" "$awk_upgrades" "$@"
}

report_watchtower() {
    grep -s -l -x watchtower "$root"/proc/[0-9]*/comm | while read -r file; do
        process=${file%/*}
        # A node has the processes of its containers too.
        if grep -q -s -E ':/lxc(/|\.payload)' "$process/cgroup" && ! in_container; then continue; fi
        # The environment may have passwords, so it passes no variable, which --verbose would print.
        cat "$process/cmdline" "$process/environ" >/dev/null 2>&1 || continue
        if cat "$process/cmdline" "$process/environ" | tr '\0' '\n' |
            grep -q -x -i -E '(-m|--monitor-only|--run-once|--health-check)(=true)?|WATCHTOWER_(MONITOR_ONLY|RUN_ONCE)=(true|t|1)'; then continue; fi
        automatic_updates Watchtower 'start its container with WATCHTOWER_MONITOR_ONLY=true.'
        break
    done
}

not_checked() { # software
    caution not_checked "$1" '' "Not checked for updates: $1."
}
# The files belong to users, and a home may be on a share that hangs.
user_files_have() { # extended regular expression, files or folders
    timeout 5 grep -q -s -r -E "$@" </dev/null
}
report_podman() (
    [ -x "$root/usr/bin/podman" ] || [ -x "$root/usr/local/bin/podman" ] || exit 0
    # Debian enables the timer, and a run at each boot; both update only the containers whose units ask for that.
    asks='^[[:space:]]*AutoUpdate[[:space:]]*=[[:space:]]*"?(registry|local)|^[^#]*io\.containers\.autoupdate[=: "]+(registry|image|local)'
    timer=podman-auto-update.timer
    at_boot=$root/etc/systemd/system/default.target.wants/podman-auto-update.service
    if { timer_fires podman-auto-update || [ -L "$at_boot" ]; } && user_files_have "$asks" "$root/etc/containers/systemd" "$root/etc/systemd/system"; then
        ended_by 'podman auto-update' "systemctl disable --now $timer podman-auto-update.service"
    fi
    moved=$(sed -n 's/^ *graphroot *= *"\(.*\)".*/\1/p' "$root/etc/containers/storage.conf" 2>/dev/null)
    set -- "$root${moved:-/var/lib/containers/storage}"/*-images/images.json
    while IFS=: read -r user _ _ _ _ home _; do
        for driver in overlay vfs btrfs; do set -- "$@" "$root$home/.local/share/containers/storage/$driver-images/images.json"; done
        [ -f "$root/var/lib/systemd/linger/$user" ] || continue
        units=$root$home/.config/systemd/user
        user_files_have "$asks" "$root$home/.config/containers/systemd" "$units" || continue
        [ "$(readlink "$units/$timer")" != /dev/null ] || continue
        if [ -L "$units/timers.target.wants/$timer" ] || [ -L "$root/etc/systemd/user/timers.target.wants/$timer" ]; then
            ended_by 'podman auto-update' "systemctl --user -M $user@ mask --now $timer"
        fi
    done <"$root/etc/passwd"
    user_files_have '"id"' "$@"
    # A store that could not be read in time may have images.
    case $? in 1 | 2) exit 0 ;; esac
    # An updater has its own line in the report, and serves only one user's units that ask for it.
    if grep -q -s '^[^#]*podman.* auto-update' "$root"/etc/nanny-ops/update.d/*; then
        not_checked "Podman's images without an updater"
    else
        not_checked "Podman's images"
    fi
)

report_snaps() {
    for snap_file in "$root"/var/lib/snapd/snaps/*.snap; do
        # These only carry other snaps.
        case ${snap_file##*/} in '*.snap' | snapd_* | bare_* | core_* | core[0-9]*) continue ;; esac
        not_checked snaps
        return
    done
}
