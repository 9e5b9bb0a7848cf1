# shellcheck shell=sh disable=SC2034,SC2154
# Report further details: packages that were not upgraded, required restarts, and the result of the run.

# Packages deferred by a phased update: those that would be upgraded if phasing were complete. Some releases of apt
# report them, others keep them back silently or do not show them.
phased() {
    sed -n '/^The following upgrades have been deferred due to phasing:/,/^[^ ]/p' "$work/all" | grep '^ ' | tr -s ' ' '\n'
    find "$lists" -maxdepth 1 -name '*_Packages*' \( -name '*.lz4' -o -name '*.gz' -o -name '*.xz' -o -name '*.zst' -o \
        -exec grep -q '^Phased-Update-Percentage:' {} \; \) -print 2>/dev/null | grep -q . || return 0
    # shellcheck disable=SC2086 # options without blanks
    remembered apt -s $held -o="$every_phase" $upgrade >"$work/simulation" 2>/dev/null
    simulated "$work/simulation" | awk -F '\t' 'FILENAME == ARGV[1] { comes[$1] = 1; next } $2 != "" && $3 != "" && !($1 in comes) { print $1 }
    ' "$work/possible" -
}

# Whether a plan has all candidates, as far as apt-cache has listed them.
all_planned() { # plan
    grep -q '^ *Candidate:' "$work/policy" && awk -F '\t' 'FILENAME == ARGV[1] { planned[$1] = 1; next }
        $5 == "candidate" && !($1 in planned) { exit 1 }' "$1" "$work/versions"
}

# What keeps an update back: the packages that it needs, a tab, and those that it would remove. apt-get is asked what it
# would do without any hold, pin or exclusion; the updates that it then adds, and that this run leaves, are in the way.
obstacles() { # package, version
    remembered apt-get -q -s -c "$work/plain.conf" -o=Dir::Etc::preferences=/dev/null -o="Dir::Etc::preferencesparts=$work/none" \
        -o=APT::Default-Release= -o="$every_phase" --ignore-hold --no-install-recommends install "$1=$2" \
        </dev/null >"$work/simulation" 2>/dev/null
    simulated "$work/simulation" >"$work/unhindered"
    needs=$(needed_and_left "$1" "$work/unhindered")
    removes=$(removals_in "$work/unhindered" | head -n 5 | join ' ')
    if [ -n "$needs" ] && $dist_upgrade; then removes=''; fi # a full upgrade may remove packages
    if [ -z "$needs$removes" ]; then # it needs what no repository has, or a new package that a pin keeps away
        remembered apt -s --no-install-recommends install "$1=$2" >"$work/simulation" 2>/dev/null
        needs=$(sed -n 's/^ .* \(Pre\)\{0,1\}Depends: \([^ ]*\) .*but .*/\2/p' "$work/simulation" | sort -u | head -n 5 | join ' ')
    fi
    printf '%s\t%s\n' "$needs" "$removes"
}
needed_and_left() { # package, its plan: print the other updates of that plan which this run keeps away
    awk -F '\t' -v self="$1" '
        FILENAME == ARGV[1] { if ($4 !~ /^(kept_back|not_selected|not_security|security_unknown)$/) stays[$1] = 1; next }
        $1 != self && $3 != "" && ($1 in stays) { print $1 }' "$work/left" "$2" | head -n 5 | join ' '
}
# Print $work/left, with the setting that pins a security update, and with the obstacles of the first packages that are
# kept back, security fixes first: each takes a second or two.
with_obstacles() {
    [ -s "$work/left" ] || return 0
    mkdir -p "$work/none"
    obstacles_of_replacements | cat - "$work/blocked" >"$work/explained"
    awk -F '\t' 'FILENAME == ARGV[1] { explained[$1] = 1; next } $4 == "kept_back" && !($1 in explained) { print ($5 != "true"), $1, $3 }
    ' "$work/explained" "$work/left" | sort | head -n 10 |
        while read -r _ name version; do
            printf '%s\t%s\n' "$name" "$(obstacles "$name" "$version")"
        done | cat - "$work/explained" >"$work/obstacles"
    pinning_settings >"$work/pinned-by"
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { found[$1] = $2 OFS $3; next } FILENAME == ARGV[2] { pin[$1] = $2; next }
        { print $1, $2, $3, $4, $5, pin[$1], ($4 == "kept_back" ? found[$1] : "") }' "$work/obstacles" "$work/pinned-by" "$work/left"
}

# Print a note for each update that is not in the plan: the candidates under the administrator's preferences, the versions
# that these preferences keep away, and new packages that an exclusion keeps away.
report_left() {
    { all_planned "$work/plan" || remembered command apt list --upgradable -q -q -c "$work/plain.conf" -o="$every_phase"; } \
        >"$work/newer" 2>"$work/newer-errors" </dev/null ||
        partly="${partly:+$partly; }apt cannot list the updates, so those that are left are unknown$(describe_cause "$work/newer-errors")"
    {
        awk -v OFS='\t' -v native="$native" '
            match($0, / \[upgradable from: [^]]*\]$/) {
                old = substr($0, RSTART + 19, RLENGTH - 20); name = suites = $1; sub(/\/.*/, "", name); sub(/^[^\/]*\//, "", suites)
                if ($3 != native && $3 != "all") name = name ":" $3
                if (old != $2) print name, old, $2, suites # else the same version once more
            }' "$work/newer"
        awk -F '\t' -v OFS='\t' '$5 == "pinned" { print $1, $2, $3, "", $5 }' "$work/versions"
        [ ! -s "$work/exclude" ] || of_replacements unlimited |
            awk -F '\t' "$awk_named"'FILENAME == ARGV[1] { out[$1] = 1; next } $2 == "" && named(out)' "$work/exclude" "$work/unrestricted" -
    } >"$work/upgradable"
    { [ ! -s "$work/upgradable" ] || phased; } >"$work/phased"
    { [ ! -s "$work/upgradable" ] || list_holds; } >"$work/holds"
    awk -F '\t' -v OFS='\t' -v only="$only_given" -v security_only="$security_only" -v classified="$has_security" "$awk_named$awk_security"'
        FILENAME == ARGV[2] { wanted[$1] = 1; next }
        FILENAME == ARGV[3] { planned[$1] = $3; next }
        FILENAME == ARGV[4] { held[$1] = 1; next }
        FILENAME == ARGV[5] { phased[$1] = 1; next }
        FILENAME == ARGV[6] { asking[$1] = 1; next }
        FILENAME == ARGV[7] { out[$1] = 1; next }
        FILENAME == ARGV[8] { if ($3 != "") offered[$1] = $4; next }
        ($1 in planned) && ($5 != "pinned" || planned[$1] == "") { next }
        {
            from = $5 != "pinned" && ($1 in offered) ? offered[$1] : $4
            flag = security($1, $3, from)
            if ($1 in held) why = "held"
            else if ($5 == "pinned") why = "pinned"
            else if ($1 in phased) why = "phased"
            else if (named(asking)) why = "conffile"
            else if (named(out)) why = "excluded"
            else if (only == "true" && !named(wanted)) why = "not_selected"
            else if (security_only == "true" && !may_be_fix(flag, from)) why = flag == "" ? "security_unknown" : "not_security"
            else why = "kept_back"
            # One line for each package: the pinned version replaces the candidate only if it alone has a fix.
            if (!($1 in line)) order[++count] = $1
            else if (flag != "true" || flags[$1] == "true") next
            line[$1] = $1 OFS $2 OFS $3 OFS why OFS flag; flags[$1] = flag
        }
        END { for (i = 1; i <= count; i++) print line[order[i]] }
    ' "$work/versions" "$work/only" "$work/plan" "$work/holds" "$work/phased" "$work/asking" "$work/exclude" "$work/possible" \
        "$work/upgradable" >"$work/left"
    report_limit "$work/plan" "$work/before"
    report_left_for_node kept_back
    ! $distribution_only || report_left_vendors
    with_obstacles | notes left name old_version version why security: pinned_by needs removes
    [ -s "$work/only" ] || return 0
    cut -f 1 "$work/left" | cat - "$work/names" >"$work/reported"
    while read -r name; do
        name=${name#=}
        grep -q -x -e "$name" -e "$name:[a-z0-9-]*" "$work/reported" && continue
        echo "$name: no upgrade is available."
        note left name "$name" why not_upgradable
    done <"$work/only"
}

# Print the packages that had the newest version of a security suite before this run, as after unattended-upgrades.
earlier_fixes() {
    [ -s "$work/policy" ] && [ -s "$work/processes" ] || return 0
    { [ ! -s "$work/changed" ] || cut -f 1 "$work/changed"; } | awk "$awk_policy"'
        FILENAME == ARGV[1] { known[$1] = 1; next }
        row == "release" && tolower($0) ~ /[ ,][anl]=[^,]*-security(,|$)/ { has_fixes[file] = 1 }
        row == "offer" && (file in has_fixes) && !known[package]++ && is_installed { print package }' - "$work/policy"
}

# What needs a restart. If other processes' memory maps cannot be read, "no" would be a guess.
report_restarts() {
    : >"$work/why"
    required=false
    [ -r "$root/proc/1/maps" ] && head -c 1 "$root/proc/1/maps" >/dev/null 2>&1 || required=null
    sed -n 's/^\(init\|dbus\(-broker\)\{0,1\}\.service\)$/\1 uses files that were replaced/p' "$work/stale" >>"$work/why"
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
        for name in intel-microcode amd64-microcode; do
            if grep -q "^$name$tab.* installed\$" "$work/known"; then new_microcode %Y "$database/info/$name.list"; fi
        done >>"$work/why"
        replaced_modules >>"$work/why"
        running=$(uname -r) newest=$(next_kernel)
        if [ -n "$newest" ]; then
            note kernel running "$running" newest "$newest" installed "$(latest_kernel)"
            [ "$running" = "$newest" ] || echo "the running kernel is $running, the next boot uses $newest" >>"$work/why"
        fi
    fi
    { installed_fixes "$work/changed"; earlier_fixes; } | unfixed_services >>"$work/why"
    [ ! -s "$work/why" ] || required=true
    note reboot required: "$required" why: "$(texts <"$work/why")"
}

report_state() { # true if services may be restarted
    report_services "$1" report_restarts
    [ -z "$not_back" ] || partly="${partly:+$partly; }$not_back"
    $dry_run || report_old_kernels
    report_pins
    report_saved
    report_kernel_changelogs
    report_inventory apt "$native"
}

# Say so if a run has nothing in its list for lack of a network, and return whether it has.
report_outage() { # file with the list
    [ ! -s "$1" ] || return 1
    $is_cut_off || awk -F '\t' '$4 == "" { print $3 }' "$work/barred" | names_outage || return 1
    note no_network
}

# The end of a run in which apt-get did not fail: the last notes, the list, and the exit code.
finish() { # file with the list
    may_restart=true
    # With packages that are half installed, a service may not start again.
    if report_stuck || [ -n "$quarantine" ]; then may_restart=false; fi
    # A run without a network is repeated, and has to leave all as it is until then.
    if report_outage "$1"; then may_restart=false; fi
    # A clone has no network, and may need the downloads for another try.
    if $may_restart && ! $dry_run && ! $no_refresh; then remove_downloads "$archives"; fi
    report_state "$may_restart"
    if [ -n "$quarantine" ]; then
        note ended how quarantined
        echo "$self: $quarantine" >&2
        code=6
    elif [ -n "$partly" ]; then
        note_partial
        echo "$self: done, but $partly" >&2
        code=4
    else
        code=0
    fi
    changes <"$1"
    exit "$code"
}
