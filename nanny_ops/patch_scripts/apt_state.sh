# shellcheck shell=sh disable=SC2034,SC2154
# Read the state of dpkg, find interrupted installations and repair them.

# All that dpkg knows, as "name<TAB>version<TAB>state", the native architecture left out of the name as apt-get does.
known() {
    dpkg-query -W -f='${binary:Package}\t${Version}\t${Status}\n' >"$work/queried" || return
    sed "s/^\([^$tab]*\):$native$tab/\1$tab/" "$work/queried"
}
installed() { # file with the dpkg status
    awk -F '\t' '$3 !~ /(not-installed|config-files)$/ { print $1 "\t" $2 }' "$1"
}
list_holds() { # as "apt-mark showhold", which would load all indexes
    awk -F '\t' '$3 ~ /^hold / { print $1 }' "$work/known"
}
# Packages that dpkg did not finish, one "name (state)" per line.
half_done() { # file with the dpkg status
    awk -F '\t' '{ split($3, word, " ") }
        word[2] ~ /reinst/ || word[3] ~ /^(half-|unpacked|triggers-)/ { print $1 " (" word[3] ")" }' "$1"
}
# Packages that are marked as automatically installed, named as by "known". apt-mark would load all indexes for this.
automatic() {
    awk -v native="$native" '$1 == "Package:" { name = $2 } $1 == "Architecture:" && $2 != native && $2 != "all" { name = name ":" $2 }
        $1 == "Auto-Installed:" && $2 == 1 { print name }' "$marks" 2>/dev/null | sort
}
# New configuration files saved next to modified ones, with their checksums.
beside() {
    find "$root/etc" -xdev -type f \( -name '*.dpkg-dist' -o -name '*.dpkg-new' -o -name '*.ucf-dist' -o -name '*.ucf-new' \) \
        -exec md5sum {} + 2>/dev/null | sort
}

# Print interrupted work, if any. Pending triggers are harmless: the next dpkg run processes them.
interrupted() {
    known >"$work/known"
    {
        half_done "$work/known" | grep -v '(triggers-' | head -n 20
        set -- "$database"/updates/[0-9]*
        [ ! -e "$1" ] || echo "an unfinished journal"
    } | join ', '
}

# Print unmet dependencies, if any, as "name: Depends: other but it is not installed".
unmet() {
    ! apt -o=Debug::NoLocking=true check >"$work/check" 2>&1 || return 0
    causes "$work/check" | grep -E ': (Pre)?-?(Depends|Conflicts|Breaks): ' | head -n 10 | join '; '
}

settle() { # arguments for dpkg
    "$dpkg" --force-confdef --force-confold "$@" </dev/null 2>"$work/settled"
    settled=$?
    cat "$work/settled" >&2
    return "$settled"
}

# After a failure in this run, configure unpacked packages whose dependencies are met, so that one broken package does
# not leave the others half-installed. The package whose script failed is not retried.
configure_rest() {
    known >"$work/known"
    set --
    for name in $(half_done "$work/known" | sed -n 's/ (unpacked)$//p'); do set -- "$@" "$name"; done
    [ $# -eq 0 ] || settle --configure "$@"
    ! half_done "$work/known" | grep -q '(triggers-' || settle --triggers-only --pending
    known >"$work/known"
}

# Packages that dpkg needs reinstalled, as after a power loss during unpacking.
reinstall() {
    known >"$work/known"
    awk -F '\t' '{ split($3, word, " ") } word[2] ~ /reinst/ || word[3] == "half-installed" { print $1 }' "$work/known" >"$work/again"
    [ -s "$work/again" ] || return 0
    set --
    while read -r name; do set -- "$@" "$name"; done <"$work/again"
    attempt install --reinstall --no-remove "$@"
}

# Repair unmet dependencies as apt-get --fix-broken install does, which may remove packages. The repair is reported
# first, and in a dry run it is part of the plan.
repair_dependencies() { # unmet dependencies; on failure sets "broken" to the message, and "planned" to false if unsolvable
    if ! apt -s --fix-broken install >"$work/simulation" 2>"$work/errors"; then
        planned=false broken="$1. 'apt-get --fix-broken install' finds no solution$(describe_cause "$work/simulation" "$work/errors")."
        return 1
    fi
    remedy=$(simulated "$work/simulation" | readable | join ', ')
    if danger=$(guarded "$work/simulation") && [ -n "$danger" ]; then
        planned=false broken="$1. 'apt-get --fix-broken install' would remove $danger; repair the dependencies by hand."
        return 1
    fi
    # Without the packages of the other release, apt would remove all that depends on them.
    if [ -n "${other_releases:-}" ] && grep -q '^Remv ' "$work/simulation"; then
        planned=false broken="$1. The sources offer $other_releases, and a repair without that release would remove packages; repair the dependencies by hand."
        return 1
    fi
    echo "Unmet dependencies: $1. The repair: ${remedy:-nothing to install or remove}."
    if $dry_run; then
        simulated "$work/simulation" | awk -F '\t' '{ print ($3 == "" ? $1 "-" : $1 "=" $3) }' >"$work/solution"
        echo 'APT::Get::Fix-Broken "true";' | tee -a "$work/plain.conf" >>"$work/apt.conf"
        broken="$1. Patch with --repair to repair this first: ${remedy:-nothing to install or remove}."
        return 1
    fi
    broken="$1. No package can be upgraded before that is repaired. Patch with --repair to do so: ${remedy:-nothing to install or remove}."
    $repair || return 1
    simulated "$work/simulation" >"$work/planned"
    note changed
    attempt --fix-broken install
    if [ "$code" -eq 0 ] && [ -z "$(unmet)" ]; then return 0; fi
    broken="$1. The repair failed$(describe_cause "$work/errors")."
    return 1
}

# Check for earlier damage, and repair dpkg's state if the order has --repair. Otherwise exit, since apt-get would
# upgrade nothing; a dry run continues, and "finish_repair" reports it.
check_damage() {
    damage=$(interrupted)
    [ -n "$damage" ] || return 0
    if [ -n "$(holder "$database/lock")" ]; then
        echo "dpkg is running."
        damage=''
        return
    fi
    sentence="dpkg was interrupted: $damage. No package can be upgraded before 'dpkg --configure -a' has run; patch with --repair to run it."
    if $dry_run && is_only_unconfigured; then
        sentence="dpkg was interrupted: $damage. Only a patch with a health check tries the other updates before 'dpkg --configure -a' has run; patch with --repair to run it."
    fi
    if $dry_run; then return; fi
    if $repair; then
        is_only_unconfigured || last_configured >"$work/cut-off"
        note changed
        settle --configure -a
    elif ! is_only_unconfigured; then # else it takes the indexes to tell whether the run can go on
        refuse_damage
    fi
}
refuse_damage() {
    lacking=$(unmet)
    note interrupted what "$damage${lacking:+; $lacking}" repaired: false
    fail 6 "${lacking:+$lacking; }$sentence"
}

# The rest of the repair, which needs the indexes.
finish_repair() {
    if [ -n "$damage" ] && can_go_on; then damage=''; fi
    [ -z "$damage" ] || $dry_run || $repair || refuse_damage
    # apt-get plans no upgrade while dependencies are unmet, so the simulation that is needed anyway is also their check.
    if [ -z "$damage" ] && simulate_all; then
        simulated_all=true
        return 0
    fi
    answers='' # a repair changes what they depend on
    $dry_run || [ -z "$damage" ] || reinstall
    lacking=$(unmet)
    [ -n "$damage$lacking" ] || return 0
    repaired=true planned=true
    if [ -n "$lacking" ] && ! repair_dependencies "$lacking"; then repaired=false sentence="Dependencies are not met: $broken"; fi
    left=$(interrupted)
    ! $repaired || stop_in_repair
    if $dry_run; then
        repaired=false
    elif $repaired && [ -n "$left" ]; then
        repaired=false sentence="dpkg was interrupted, and the repair failed: $left$(describe_cause "$work/settled" "$work/errors"). See 'dpkg --audit'."
    fi
    note interrupted what "$damage${damage:+${lacking:+; }}$lacking" repaired: "$repaired"
    if $repaired; then return; fi
    echo "$sentence"
    if ! $dry_run || ! $planned; then fail 6 "$sentence"; fi
    $repair || quarantine=$sentence refused=6
}
