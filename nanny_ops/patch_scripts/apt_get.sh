# shellcheck shell=sh disable=SC2034,SC2154
# Run apt-get with the configuration and preferences of this run, and wait for locks.

# An excluded package is pinned to its installed version, so that no dependency can upgrade it either. The pin has the
# highest priority and comes first, because an administrator may have pinned the package to a newer version. Its other
# versions get a negative priority, which also keeps away a package that is not installed yet. A barred version is only
# removed as a candidate: another available version is used instead. So are all untested versions of a withheld package,
# and the tested ones that the administrator's preferences rank lower: apt would fall back on them, against a pin.
write_preferences() {
    cat "$work/exclude" "$work/asking" >"$work/pinned"
    [ ! -f "$work/waiting" ] || cat "$work/waiting" >>"$work/pinned"
    [ ! -s "$work/blocked" ] || awk '{ print "=" $1 }' "$work/blocked" >>"$work/pinned"
    {
        if [ -s "$work/pinned" ] || [ -s "$work/barred" ] || [ -s "$work/withheld" ]; then own_pins; fi
        if [ -r "$preferences" ]; then echo && cat "$preferences"; fi
    } >"$work/preferences"
}
own_pins() {
    awk -F '\t' "$awk_named"'FILENAME == ARGV[1] { out[$1] = 1; next }
        named(out) { printf "\nPackage: %s\nPin: version %s\nPin-Priority: 32767\n", $1, $2 }
    ' "$work/pinned" "$work/before"
    awk '{ if (!sub(/^=/, "")) $0 = $0 ":any"; printf "\nPackage: %s\nPin: version *\nPin-Priority: -1\n", $0 }' "$work/exclude"
    awk -F '\t' '{ printf "\nPackage: %s\nPin: version %s\nPin-Priority: -1\n", $1, $2 }' "$work/barred"
    awk -F '\t' "$awk_bare"'function bar() { printf "\nPackage: %s\nPin: version %s\nPin-Priority: -1\n", $1, $3 }
        FILENAME == ARGV[1] { tested[$0] = 1; next } FILENAME == ARGV[2] { withheld[$1] = 1; bar(); next }
        ($1 in withheld) && ($6 == "outranked" || !((bare($1) "=" $3) in tested)) { bar() }
    ' "$work/tested" "$work/withheld" "$work/versions"
}

# The file of apt_pins.sh keeps a harmful version from the target's own updates. For a patch the control plane holds that
# version, and an administrator may release it there; so apt gets a folder with all other preferences. Ansible's role
# has no control plane, and sets NANNY_KEEP_DOWNGRADES; a variable does no harm to an administrator's own script.
downgrade_pins=00-nanny-ops-downgrades
without_downgrade_pins() {
    [ -z "${NANNY_KEEP_DOWNGRADES:-}" ] || return 0
    [ -f "${preference_parts:-}/$downgrade_pins" ] && mkdir -p "$work/preferences.d" || return 0
    ln -s -f "$preference_parts"/* "$work/preferences.d/" && rm "$work/preferences.d/$downgrade_pins" &&
        echo "Dir::Etc::preferencesparts \"$work/preferences.d\";"
}

write_configuration() {
    {
        without_downgrade_pins
        echo 'APT::Update::Error-Mode "any";'
        echo 'Dpkg::Options { "--force-confdef"; "--force-confold"; };'
        echo 'Dpkg::Use-Pty "false";'
        # With these settings of the target, a replacement would also delete data, and packages that it does not replace.
        [ -z "${replacements:-}" ] || echo 'APT::Get::Purge "false"; APT::Get::AutomaticRemove "false";'
        # What is excluded is not removed either.
        sed 's/^=//; s/:.*//; s/[.+]/[&]/g; s/[*]/.*/g; s/?/./g; s/.*/APT::NeverAutoRemove { "^&$"; };/' "$work/exclude"
        echo "APT::NeverAutoRemove { \"^($products)\$\"; };"
        # apt knows nothing of a kernel that is chosen in the boot loader, and Proxmox tells it of a pin only at a refresh.
        # A release upgrade includes this file too, and has no such option.
        if $autoremove && command -v needed_kernels >/dev/null; then
            needed_kernels | grep -x '[A-Za-z0-9._+~-]\{1,\}' | sed 's/[.+]/[&]/g; s/.*/APT::NeverAutoRemove { "-&(-signed|-unsigned)?$"; };/'
        fi
        if $dry_run; then
            echo "Dir::State::lists \"$private/lists\";"
            echo "Dir::Cache \"$work/cache\";"
            echo "Dir::Cache::srcpkgcache \"$private/srcpkgcache.bin\";"
            echo "Dir::Cache::pkgcache \"$work/cache/pkgcache.bin\";"
            echo "Dir::Cache::archives \"$work/cache/archives\";"
            echo "Dir::Log \"$work/log\";" # even a simulation writes one
            echo '#clear APT::Update::Pre-Invoke;'
            echo '#clear APT::Update::Post-Invoke;'
            echo '#clear APT::Update::Post-Invoke-Success;'
        fi
    } >"$work/plain.conf"
    { cat "$work/plain.conf" && echo "Dir::Etc::preferences \"$work/preferences\";"; } >"$work/apt.conf"
}

apt() {
    apt-get -q -y -c "$work/apt.conf" -o="DPkg::Lock::Timeout=$(patience)" "$@" </dev/null
}
locked() { # output of apt-get
    grep -q -E 'Could not get lock|lock was locked by another process' "$1"
}
# Wait before one more try to get a lock; false once there is no time left.
wait_for_lock() {
    [ "$(patience)" -gt 0 ] || return 1
    echo "Another package manager is running${1:+: process $1}; waiting."
    sleep "$pause"
}
lock_holder() {
    holder "$database/lock-frontend" "$database/lock" "${archives}lock" "${lists%/}/lock"
}
give_up() { # output of apt-get
    who=$(lock_holder)
    [ -n "$who" ] || who=$(sed -n 's/.*held by process \([0-9]*\) (\([^)]*\)).*/\1 \2/p' "$1" | head -n 1)
    blocked "$who" "another package manager held the lock for more than $lock_timeout s."
}
