# shellcheck shell=sh disable=SC2034,SC2154
# Settings that every system needs after its upgrade to Debian 13.

# ---- ping ------------------------------------------------------------------------------------------------------------
# Debian 13's ping has no capability, and works for the groups that the kernel allows. This package allows all of them.
# It is only recommended, and the release notes ask for it where recommended packages are not installed.
defaults='linux-sysctl-defaults'

# Download the package, unless the upgrade installs it anyway, or it is not offered or not wanted.
fetch_defaults() {
    rm -f "$place/defaults"
    if grep -q -x "Package: $defaults" "$work/status"; then return; fi
    apt -s --no-remove install "$defaults" >"$work/simulation" 2>/dev/null || return 0
    simulated "$work/simulation" >"$work/plan"
    [ -z "$(held_back "$work/plan")" ] || return 0
    fetch_step --no-remove install "$defaults"
    : >"$place/defaults"
}
install_defaults() {
    [ -e "$place/defaults" ] || return 0
    install_step "Installing Debian's defaults for the kernel" --no-remove install "$defaults"
    note warning text "$defaults was installed, as Debian's release notes ask. Ordinary users need its settings for ping."
}

# Print the last group of the widest range that begins with 0. The kernel refuses a range whose ends are not mapped into
# the user namespace, and compares the groups by their IDs outside of it.
last_group() { # gid_map
    awk '$2 + $3 > outside { outside = $2 + $3; last = $1 + $3 - 1 }
        END { printf "%.0f\n", (!NR || last > 2147483647 ? 2147483647 : last) }' "$1"
}
# Let every user ping, as before. In an unprivileged container the package's range is refused, and nothing says so.
allow_ping() {
    grep -q "^iputils-ping$tab" "$work/after" || return 0
    file=/etc/sysctl.d/60-nanny-ops-ping.conf
    if grep -l -s -E '^[^#;]*ping_group_range' "$root"/etc/sysctl.d/*.conf | grep -q -v -x -F "$root$file"; then
        return # the admin has decided
    fi
    last=$(last_group "$root/proc/self/gid_map")
    { echo "0 $last" >"$root/proc/sys/net/ipv4/ping_group_range"; } 2>/dev/null # for the time until the reboot
    if [ "$last" = 2147483647 ] && grep -q "^$defaults$tab" "$work/after"; then return; fi
    if mkdir -p "$root${file%/*}" && printf '%s\n' '# Written by nanny-ops: since Debian 13, only these groups may use ping.' \
        "-net.ipv4.ping_group_range = 0 $last" >"$root$file"; then
        note warning text "$file was written, so that ping still works for ordinary users."
    else
        note warning text "$file could not be written, so only root can use ping. Set net.ipv4.ping_group_range to '0 $last'."
    fi
}

# ---- cron ------------------------------------------------------------------------------------------------------------
# Proxmox VE sets random minutes in the crontabs of a container that it creates, so dpkg takes them for the admin's.

# Print the path and checksum of each crontab as its package has shipped it.
shipped_crontabs() {
    dpkg-query -W -f='${Conffiles}\n' | awk '$1 ~ /^\/etc\/(crontab|cron\.d\/[^\/]*)$/ && NF == 2 { print $1, $2 }'
}
# Print a crontab with the minutes of another; fail unless both have as many jobs at a fixed minute.
with_minutes() { # crontab, the other
    awk '{ is_job = match($0, /^[0-9]+[ \t]/) }
        FILENAME == ARGV[1] { if (is_job) minute[++jobs] = $1; next }
        { print (is_job ? minute[++used] substr($0, RLENGTH) : $0) }
        END { exit used != jobs }' "$2" "$1"
}
# Take the new version of each crontab in which only the minutes were changed, and keep these minutes. The old version
# is known only by its checksum, so Debian's minutes are taken from the new one.
merge_crontabs() {
    while read -r path shipped; do
        own=$root$path new=$root$path.dpkg-dist
        if [ ! -f "$new" ] || ! with_minutes "$own" "$new" >"$work/minutes" 2>/dev/null; then continue; fi
        [ "$(checksum "$work/minutes")" = "$shipped" ] || cmp -s "$work/minutes" "$new" || continue
        with_minutes "$new" "$own" >"$work/minutes" && cat "$work/minutes" >"$own" && rm "$new" &&
            echo "$path is Debian's new version, with the minutes that it had."
    done <"$place/crontabs"
}

adapt_settings() {
    install_defaults
    known >"$work/known"
    installed "$work/known" >"$work/after"
    allow_ping
    merge_crontabs
}
