# shellcheck shell=sh disable=SC2034,SC2154
# A replacement is a group of updates that belong to one release of a program, and that apt can install only by removing
# a package, or only if they are named. With --replacements each is installed as a whole, or left as a whole:
#
#   install  those whose removals apt_removal.sh accepts
#   leave    none, since the target has no way back
#   named    those of which --only names a package, whatever they remove; that is the meaning of --dist-upgrade here
#
# Each is simulated by itself, since apt's full upgrade takes all removals or none, and keeps some of these updates back.
# $work/replacements has a folder for each, named after one of its packages:
#
#   members    its updates, as lines of a plan with the security flag in the fourth column
#   unlimited  the plan for those without any hold or exclusion
#   accepted   the plan within the limits of this run, if it is to be installed
#   waits      otherwise; it has the objection, if an administrator has to decide
#
# nanny-ops: replacements
replacements=''

# Groups that are simulated in one run, each for a second or two.
max_replacements=20

# Print each update that belongs to the same release as one that apt keeps back, after the name of that one. Two updates
# belong together if they have one source and version, or two of these signs: one needs or recommends the other, their
# new upstream versions are equal, their names begin with the same word. A dependency alone would tie libc to everything.
release_groups() { # updates, plan without removals
    records_of "$1" | awk -F '\t' -v OFS='\t' "$awk_bare$awk_version"'
        function together(a, b,    signs) {
            if (source[a] != "" && source[a] == source[b]) return 1
            if (step[a] != step[b] && !(is_new_code[a] && is_new_code[b])) return 0
            signs = (((a, b) in needs) || ((b, a) in needs)) + (code[a] == code[b]) + (family[a] == family[b])
            return signs >= 2
        }
        FILENAME == ARGV[1] {
            name[++count] = $1; line[count] = $1 OFS $2 OFS $3 OFS $4; is_pinned[count] = $5 == "pinned"
            package = first = base[count] = bare($1); sub(/[0-9.]*(-.*)?$/, "", first); family[package] = first
            step[package] = $2 " " $3; code[package] = upstream($3) ""; is_new_code[package] = upstream($2) "" != code[package]
            next
        }
        FILENAME == ARGV[2] { comes[$1] = 1; next }
        { words = split($0, word, /[ ,|()]+/) }
        /^Package: / { package = source_name = word[2]; source_version = "" }
        /^Source: / { source_name = word[2]; source_version = word[3] }
        /^Version: / { own_version = word[2] }
        /^(Pre-Depends|Depends|Recommends): / { for (i = 2; i <= words; i++) needs[package, bare(word[i])] = 1 }
        /^Phased-Update-Percentage: / { is_phased[package] = 1 } # naming it would install it before its turn
        /^$/ { source[package] = source_name " " (source_version == "" ? own_version : source_version) }
        END {
            for (lead = 1; lead <= count; lead++) {
                if ((lead in grouped) || (name[lead] in comes) || is_pinned[lead] || (base[lead] in is_phased)) continue
                size = grouped[lead] = 1; member[1] = lead
                for (i = 1; i <= size; i++) {
                    print name[lead], line[member[i]]
                    for (other = 1; other <= count; other++)
                        if (!(other in grouped) && together(base[member[i]], base[other])) { grouped[other] = 1; member[++size] = other }
                }
            }
        }' "$1" "$2" -
}

without_limits() { # arguments for apt-get: print its plan without the holds and the pins of this run; false if it has none
    remembered apt-get -q -s -c "$work/plain.conf" -o="$every_phase" --ignore-hold "$@" </dev/null >"$work/simulation" 2>/dev/null &&
        simulated "$work/simulation"
}
removals_in() { # plans
    awk -F '\t' '$3 == "" { print $1 }' "$@"
}
# Print a file of each replacement that has it.
of_replacements() { # name of the file
    for replacement_file in "$work"/replacements/*/"$1"; do [ ! -f "$replacement_file" ] || cat "$replacement_file"; done
}
has_replacements() {
    [ -n "$replacements" ] && [ -n "$(of_replacements accepted)" ]
}

# Make the folders. That costs no call of apt if the first simulation has all updates.
find_replacements() {
    [ -n "$replacements" ] && [ ! -s "$work/solution" ] || return 0
    awk -F '\t' '$5 == "candidate" || $5 == "pinned" && !($1 in update) { update[$1] = $0 } END { for (name in update) print update[name] }
    ' "$work/versions" | sort >"$work/updates"
    if $simulated_all && simulated "$work/all" >"$work/plain-plan" && all_planned "$work/plain-plan"; then return; fi
    without_limits --with-new-pkgs upgrade >"$work/plain-plan" && ! all_planned "$work/plain-plan" || return 0
    release_groups "$work/updates" "$work/plain-plan" >"$work/groups"
    for lead in $(cut -f 1 "$work/groups" | uniq | head -n "$max_replacements"); do
        replacement=$work/replacements/$lead
        mkdir -p "$replacement"
        awk -F '\t' -v lead="$lead" '$1 == lead ""' "$work/groups" | cut -f 2- >"$replacement/members"
        # shellcheck disable=SC2046 # names and versions hold no blanks
        without_limits install $(cut -f 1,3 "$replacement/members" | tr '\t' '=') >"$replacement/unlimited"
        [ -s "$replacement/unlimited" ] || rm -r "$replacement"
    done
}

# Print how many members of "replacement" this run asks for: all, some or none. A security fix asks for all.
requested_members() {
    awk -F '\t' -v only="$only_given" -v security_only="$security_only" "$awk_named"'FILENAME == ARGV[1] { wanted[$1] = 1; next }
        { members++; asked += only != "true" || named(wanted); fixes += security_only != "true" || $4 == "true" }
        END { print (!asked || !fixes ? "none" : asked < members ? "some" : "all") }' "$work/only" "$replacement/members"
}
# Write the plan of "replacement" within the limits of this run, which may have older versions, such as the tested ones.
# False unless it upgrades all members in step, and removes nothing that is excluded. apt-get -y itself refuses to change
# a held package, or to remove an essential one.
plan_replacement() { # file for the plan
    # shellcheck disable=SC2046 # names hold no blanks
    remembered apt -s install $(cut -f 1 "$replacement/members") >"$work/simulation" 2>/dev/null || return
    simulated "$work/simulation" >"$1"
    awk -F '\t' "$awk_named"'FILENAME == ARGV[1] { out[$1] = 1; next }
        FILENAME == ARGV[2] { if (named(out)) exit 1; planned[$1] = $3 ""; next }
        planned[$1] == "" || ($3 in instead) && instead[$3] != planned[$1] { exit 1 }
        { instead[$3] = planned[$1] }' "$work/pinned" "$1" "$replacement/members"
}
# Whether "replacement" is to be installed; else "objection" may say why not.
accept_replacement() {
    objection='' requested=$(requested_members)
    [ "$requested" != none ] && plan_replacement "$replacement/accepted" || return
    lost_packages=$(removals_in "$replacement/accepted" | head -n 5 | join ', ')
    [ "$replacements" != named ] || return 0
    [ -n "$lost_packages" ] || { [ "$requested" = all ]; return; }
    objection=$(objection_to_removals "$replacement/accepted")
    if [ "$replacements" = leave ]; then : "${objection:=$lost_packages, and no snapshot or backup could undo all of that}"; fi
    if [ "$requested" = some ]; then : "${objection:=$lost_packages, and this patch is limited to a part of the release}"; fi
    [ -z "$objection" ]
}
leave_replacement() { # objection, or nothing
    rm -f "$replacement/accepted"
    printf '%s' "$1" >"$replacement/waits"
    # What a patch does not ask for may still come as the dependency of something else.
    [ "$(requested_members)" = none ] || cut -f 1 "$replacement/members" | sed 's/^/=/' >>"$work/waiting"
    write_preferences
}

# Decide on each replacement, and pin the members of those that wait. The others are then asked again, since they may
# need those members.
decide_replacements() {
    set -- "$work"/replacements/*
    [ -d "$1" ] || return 0
    simulated_all=false is_settled=false
    rm -f "$work/waiting" "$work"/replacements/*/waits
    write_preferences
    until $is_settled; do
        is_settled=true
        for replacement in "$@"; do
            if [ -f "$replacement/waits" ] || accept_replacement; then continue; fi
            leave_replacement "$objection"
            is_settled=false
        done
    done
}

# Add the accepted replacements to the chosen upgrades. If apt-get would then remove any further package, leave the
# first of them and return false.
choose_replacements() {
    has_replacements || return 0
    of_replacements accepted >"$work/accepted"
    awk -F '[\t=]' 'seen[$1]++ { next } FILENAME != ARGV[1] { print; next } $2 != "" && $3 != "" { print $1 "=" $3 }
    ' "$work/accepted" "$work/chosen" >"$work/both" && mv "$work/both" "$work/chosen"
    sed 's/=.*//' "$work/chosen" >"$work/names"
    # shellcheck disable=SC2046 # names and versions hold no blanks
    remembered apt -s --only-upgrade install $(cat "$work/chosen") >"$work/simulation" 2>/dev/null &&
        simulated "$work/simulation" | awk -F '\t' '$3 != "" { next } FILENAME == ARGV[1] { goes[$1] = 1; next } !($1 in goes) { exit 1 }
        ' "$work/accepted" - && return
    set -- "$work"/replacements/*/accepted
    replacement=${1%/*}
    lost_packages=$(removals_in "$replacement/unlimited" | head -n 5 | join ', ')
    leave_replacement "${lost_packages:+$lost_packages, and conflicts with other updates of this patch}"
    return 1
}

# Print the packages that have to go back together in a downgrade, each with the name of one of them. A new package that
# other updates need stays. Replacements that remove or add the same package count as one.
replaced_together() {
    has_replacements || return 0
    set --
    for replacement in "$work"/replacements/*; do
        [ ! -f "$replacement/accepted" ] || set -- "$@" "$replacement/members" "$replacement/accepted"
    done
    awk -F '\t' -v OFS='\t' 'function top(name) { while (name in above) name = above[name]; return name }
        FILENAME == ARGV[1] { comes_anyway[$1] = 1; next }
        FILENAME ~ /members$/ && FNR == 1 { lead = $1 }
        FILENAME ~ /accepted$/ && $3 != "" && ($1 in comes_anyway) { next }
        { listed[$1] = 1; own = top($1); other = top(lead); if (own != other) above[own] = other }
        END { for (name in listed) print name, top(name) }' "$work/plain-plan" "$@"
}

# Print the obstacles of each member of a replacement that waits, as with_obstacles has them.
obstacles_of_replacements() {
    for replacement in "$work"/replacements/*; do
        [ -f "$replacement/waits" ] || continue
        needs=$(needed_and_left '' "$replacement/unlimited") removes=''
        if [ -s "$replacement/waits" ]; then needs=''; fi
        [ -n "$needs" ] || removes=$(removals_in "$replacement/unlimited" | head -n 5 | join ' ')
        awk -F '\t' -v OFS='\t' -v needs="$needs" -v removes="$removes" '{ print $1, needs, removes }' "$replacement/members"
    done
}
first_members() {
    awk 'NR <= 5; END { if (NR > 5) print "and " NR - 5 " more" }' | join ', '
}
report_replacements() {
    for replacement in "$work"/replacements/*; do
        [ -s "$replacement/waits" ] || continue
        members=$(cut -f 1 "$replacement/members" | first_members)
        caution replacement_left "$members" "${replacement##*/}" "Not upgraded: $members. That release would remove $(cat "$replacement/waits")."
    done
}
