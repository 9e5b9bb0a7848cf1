# shellcheck shell=sh disable=SC2034,SC2154
# Report further details: packages that were not upgraded, required restarts, and the result of the run.

# Packages deferred by a phased update: those that would be upgraded if phasing were complete. Some releases of apt
# report them, others keep them back silently or do not show them.
every_phase=APT::Get::Always-Include-Phased-Updates=true
phased() {
    sed -n '/^The following upgrades have been deferred due to phasing:/,/^[^ ]/p' "$work/all" | grep '^ ' | tr -s ' ' '\n'
    find "$lists" -maxdepth 1 -name '*_Packages*' \( -name '*.lz4' -o -name '*.gz' -o -name '*.xz' -o -name '*.zst' -o \
        -exec grep -q '^Phased-Update-Percentage:' {} \; \) -print 2>/dev/null | grep -q . || return 0
    if $dist_upgrade; then set -- dist-upgrade; else set -- --with-new-pkgs upgrade; fi
    # shellcheck disable=SC2086 # options without blanks
    apt -s $held -o="$every_phase" "$@" >"$work/simulation" 2>/dev/null
    simulated "$work/simulation" | awk -F '\t' 'FILENAME == ARGV[1] { comes[$1] = 1; next } $2 != "" && $3 != "" && !($1 in comes) { print $1 }
    ' "$work/possible" -
}

# Print notes for packages that are upgradable under the administrator's preferences but not in the plan.
report_left() {
    command apt list --upgradable -q -q -c "$work/plain.conf" -o="$every_phase" 2>/dev/null </dev/null | awk -v native="$native" '
        match($0, / \[upgradable from: [^]]*\]$/) {
            old = substr($0, RSTART + 19, RLENGTH - 20); name = $1; sub(/\/.*/, "", name)
            if ($3 != native && $3 != "all") name = name ":" $3
            if (old == $2) next # the same version once more
            print name "\t" old "\t" $2
        }' >"$work/upgradable"
    phased >"$work/phased"
    apt-mark showhold -c "$work/plain.conf" | sed "s/:$native\$//" >"$work/holds"
    awk -F '\t' -v only="$only_given" -v security_only="$security_only" -v classified="$has_security" "$awk_named$awk_security"'
        FILENAME == ARGV[1] { wanted[$1] = 1; next }
        FILENAME == ARGV[2] { planned[$1] = 1; next }
        FILENAME == ARGV[3] { held[$1] = 1; next }
        FILENAME == ARGV[4] { phased[$1] = 1; next }
        FILENAME == ARGV[5] { asking[$1] = 1; next }
        FILENAME == ARGV[6] { out[$1] = 1; next }
        FILENAME == ARGV[7] { if ($3 != "") offered[$1] = $4; next }
        ($1 in planned) || (only == "true" && !named(wanted)) { next }
        $1 in held { why = "held" }
        !($1 in held) {
            why = ($1 in phased) ? "phased" : named(asking) ? "conffile" : named(out) ? "excluded" : "kept_back"
            if (why == "kept_back" && ($1 in offered)) { # it was not asked for
                if (security_only != "true" || security(offered[$1]) != "") next
                why = "security_unknown"
            }
        }
        { print $1 "\t" $2 "\t" $3 "\t" why }
    ' "$work/only" "$work/plan" "$work/holds" "$work/phased" "$work/asking" "$work/exclude" "$work/possible" "$work/upgradable" >"$work/left"
    notes left name old_version version why <"$work/left"
    cut -f 1 "$work/left" | cat - "$work/names" >"$work/reported"
    while read -r name; do
        name=${name#=}
        grep -q -x -e "$name" -e "$name:[a-z0-9-]*" "$work/reported" && continue
        echo "$name: no upgrade is available."
        note left name "$name" why not_upgradable
    done <"$work/only"
}

# The kernel of the next boot: the one that Proxmox VE has pinned, else the newest.
next_kernel() {
    for pin in "$root/etc/kernel/next-boot-pin" "$root/etc/kernel/proxmox-boot-pin"; do
        [ ! -s "$pin" ] || { head -n 1 "$pin" && return; }
    done
    find "$root/boot" -maxdepth 1 -name 'vmlinuz-[0-9]*' 2>/dev/null | sed 's/.*vmlinuz-//' | grep -v -E '\.(old|bak|dpkg-[a-z]+)$' | sort -V | tail -n 1
}
# What needs a restart. If other processes' memory maps cannot be read, "no" would be a guess.
report_restarts() {
    : >"$work/why"
    required=false
    [ -r "$root/proc/1/maps" ] && head -c 1 "$root/proc/1/maps" >/dev/null 2>&1 || required=null
    stale_services >"$work/stale"
    sed -n 's/^\(init\|dbus\(-broker\)\{0,1\}\.service\)$/\1 uses files that were replaced/p' "$work/stale" >>"$work/why"
    grep -v -x -e init "$work/stale" | notes service name
    if [ -e "$root/run/reboot-required" ]; then
        if in_container; then
            if [ -s "$root/run/reboot-required.pkgs" ]; then
                grep -v -E "$kernels" "$root/run/reboot-required.pkgs" | sort -u >>"$work/why"
            else
                required=null
            fi
        else
            sort -u "$root/run/reboot-required.pkgs" 2>/dev/null >>"$work/why"
            [ -s "$work/why" ] || echo /run/reboot-required >>"$work/why"
        fi
    fi
    if ! in_container; then
        running=$(uname -r) newest=$(next_kernel)
        if [ -n "$newest" ]; then
            note kernel running "$running" newest "$newest"
            [ "$running" = "$newest" ] || echo "the running kernel is $running, the next boot uses $newest" >>"$work/why"
        fi
    fi
    [ ! -s "$work/why" ] || required=true
    note reboot required: "$required" why: "$(texts <"$work/why")"
}

# The end of a run in which apt-get did not fail: the last notes, the list, and the exit code.
finish() { # file with the list
    report_restarts
    if [ -n "$quarantine" ]; then
        note ended how quarantined
        echo "$self: $quarantine" >&2
        code=6
    elif [ -n "$partly" ]; then
        note ended how partial
        echo "$self: done, but $partly" >&2
        code=4
    else
        code=0
    fi
    changes <"$1"
    exit "$code"
}
