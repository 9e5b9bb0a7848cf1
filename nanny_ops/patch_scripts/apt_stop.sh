# shellcheck shell=sh disable=SC2034,SC2154
# What to do when the script of a package fails, and dpkg leaves it half configured.
#
# In that run, --put-back allows a repair in place: configure it once more, or else install its earlier version.
# A later run goes on beside such a package, if the order excludes it or a newer version is offered. A patch that
# saves packages, as a careful one does, goes on in any case, like apt-get itself, and ends as done in part.
# $work/stuck then has the name and version of each package that was found unconfigured.
#
# nanny-ops: put-back
may_put_back=false has_retried=false is_stuck_unexpected=false

# awk: whether dpkg has not finished the package of a line of "known". Pending triggers are harmless.
# shellcheck disable=SC2016 # these are awk's
awk_unfinished='function unfinished() { return $3 ~ /reinst| (half-[a-z]*|unpacked)$/ }
'
has_journal() {
    set -- "$database"/updates/[0-9]*
    [ -e "$1" ]
}
# Print the packages that this run has left unfinished, as "known" does.
newly_unfinished() {
    known >"$work/known"
    awk -F '\t' "$awk_unfinished"'FILENAME == ARGV[1] { stuck[$1, $2] = 1; next }
        unfinished() && !(($1, $2) in stuck)' "$work/stuck" "$work/known"
}
has_new_damage() {
    has_journal || [ -n "$(newly_unfinished)" ]
}

# ---- In the run in which it fails ------------------------------------------------------------------------------------

# A script may have failed for a passing reason, such as a name server that was restarted. True if all is finished now.
configured_again() {
    $may_put_back && ! $has_retried || return 1
    again=$(newly_unfinished | cut -f 1 | head -n 20 | join ', ')
    [ -n "$again" ] || return 1
    has_retried=true
    settle --configure -a
    ! has_new_damage || return 1
    note warning text "dpkg has configured these packages at the second attempt: $again. The first failed$cause."
}

# Return the unfinished packages to their state before this run, and add those that have failed to $work/more.
# True if dpkg is in order again.
restore_earlier() {
    $may_put_back || return 1
    # On a machine that is out of space or memory, another installation only does more harm.
    ! grep -q -i -E 'no space left|quota exceeded|read-only file|out of memory|cannot allocate|input/output' "$work/errors" || return 1
    newly_unfinished >"$work/unfinished"
    cut -f 1 "$work/unfinished" >"$work/back"
    ! cut -f 1 "$work/stuck" | grep -q -x -F -f "$work/back" || return 1 # its earlier version has failed too
    ! replaced_together | cut -f 1 | grep -q -x -F -f "$work/back" || return 1 # that would leave half of a release
    plan_way_back || { with_same_source && plan_way_back; } || return 1
    note changed
    echo "Putting back: $(cut -f 2 "$work/way-back" | join ' ')"
    install_way_back
    ! has_new_damage || return 1
    # A package that was only unpacked has not failed; the next plan leaves it for lack of the one that has.
    awk -F '\t' '$3 !~ / unpacked$/ { print $1 "\t" $2 "\tits installation failed\tfailed" }' "$work/unfinished" >>"$work/more"
}
# Write $work/way-back for the packages in $work/back; true if apt-get would change no others for that.
plan_way_back() {
    awk -F '\t' 'FILENAME == ARGV[1] { back[$1] = 1; next } FILENAME == ARGV[2] { old[$1] = $2; next }
        ($1 in back) && old[$1] "" != $2 "" { print $1, old[$1] }' "$work/back" "$work/before" "$work/known" |
        while read -r name old; do printf '%s\t%s\t%s\n' "$name" "$(earlier_version "$name" "$old")" "$old"; done >"$work/way-back"
    [ -s "$work/way-back" ] || return 1 # a trigger of an unchanged package has failed
    simulate_way_back
}
earlier_version() { # name, version; a package without one is new, and is removed
    [ -n "$2" ] || { echo "$1-" && return; }
    intact_file "$1" "$2" && return
    architecture=$native
    case $1 in *:*) architecture=${1#*:} ;; esac
    # A patch that saves no packages depends on apt's own archive, or on a repository that has not dropped the version.
    stem=$archives${1%%:*}_$(printf '%s' "$2" | sed 's/:/%3a/')
    for file in "${stem}_$architecture.deb" "${stem}_all.deb"; do
        [ ! -f "$file" ] || { echo "$file" && return; }
    done
    echo "$1=$2"
}
# Add the changed packages of the same sources to $work/back, since these mostly need each other in the same version.
with_same_source() {
    package_sources >"$work/sources"
    awk -F '\t' 'FILENAME == ARGV[1] { back[$1] = 1; next } FILENAME == ARGV[2] { old[$1] = $2; next }
        FILENAME == ARGV[3] { changed[$1] = $3 ~ / installed$/ && old[$1] "" != $2 ""; next }
        { name[++count] = $1; source[$1] = $2 }
        $1 in back { wanted[$2] = 1 }
        END { for (i = 1; i <= count; i++) if (changed[name[i]] && (source[name[i]] in wanted)) print name[i] }
    ' "$work/back" "$work/before" "$work/known" "$work/sources" >"$work/siblings"
    [ -s "$work/siblings" ] && cat "$work/siblings" >>"$work/back"
}

# Print a note for each changed package that is left unfinished, so that it does not count as installed.
report_unfinished() {
    newly_unfinished | awk -F '\t' -v OFS='\t' 'FILENAME == "-" { unfinished[$1] = 1; next }
        $1 in unfinished { print $1, $2, $3, "failed", $5 }' - "$work/changed" | notes_left
}

# Print each unfinished package with the version that dpkg has last configured; a new package has none.
last_configured() {
    dpkg-query -W -f='${binary:Package}\t${Config-Version}\t${Status}\n' | sed "s/^\([^$tab]*\):$native$tab/\1$tab/" |
        awk -F '\t' "$awk_unfinished"'unfinished() { print $1 "\t" $2 }'
}
# The script of a package may fail only when a repair finishes an installation that was cut off. If the order has a way
# back, exit as that installation would have, so that the package is held, and the next patch installs the others.
stop_in_repair() {
    [ -s "$work/cut-off" ] && { $may_put_back || $saving; } && is_only_unconfigured || return 0
    failed_packages "$work/settled" "$work/errors" >"$work/failed"
    [ -s "$work/failed" ] || return 0
    trouble=$(describe_cause "$work/settled" "$work/errors")
    newly_unfinished | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { old[$1] = $2; next }
        { print $1, old[$1], $2, "failed" }' "$work/cut-off" - >"$work/refused"
    # No run has reported the packages that were cut off, so they count as changes of this one.
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { old[$1] = $2; next }
        $1 in old { $2 = old[$1] } $2 != ""' "$work/cut-off" "$work/before" >"$work/earlier"
    mv "$work/earlier" "$work/before"
    if restore_earlier; then
        note interrupted what "$damage" repaired: true
    else # a snapshot from before this run has the same damage, so a rollback would not help
        note interrupted what "$(interrupted)" repaired: false known: true
    fi
    notes_left <"$work/refused"
    report_changes
    : >"$work/plan"
    report_state false
    cat "$work/failed"
    echo "$self: dpkg was interrupted, and a package failed in the repair$trouble." >&2
    changes <"$work/changed"
    exit 100
}

# ---- In a later run --------------------------------------------------------------------------------------------------

# Whether dpkg has ended in an orderly way, and only the script of a package has failed. Reads $work/known.
is_only_unconfigured() {
    ! has_journal && grep -q ' half-configured$' "$work/known" && ! grep -q -E 'reinst[a-z-]* [a-z-]*$| half-installed$' "$work/known"
}
# Whether the run goes on beside the half-configured packages; if so, write $work/stuck.
can_go_on() {
    known >"$work/known"
    is_only_unconfigured && simulate_all || return 1
    simulated "$work/all" >"$work/possible"
    awk -F '\t' "$awk_named"'FILENAME == ARGV[1] { out[$1] = 1; next }
        FILENAME == ARGV[2] { if ($3 != "" && $2 "" != $3 "") newer[$1] = 1; next }
        $3 ~ / half-configured$/ && !named(out) && !($1 in newer) { exit 1 }' "$work/exclude" "$work/possible" "$work/known" || {
        $saving && ! $dry_run && ! $repair || return 1
        is_stuck_unexpected=true
    }
    awk -F '\t' "$awk_unfinished"'unfinished() { print $1 "\t" $2 }' "$work/known" >"$work/stuck"
}

# Bar the planned versions that depend on a package which stays unconfigured: dpkg would unpack them, which may stop
# their services, and then refuse to configure them. True if there were any.
bar_dependents() {
    [ -s "$work/stuck" ] && [ -s "$work/plan" ] || return 1
    awk -F '\t' -v OFS='\t' 'function bare(name) { sub(/:.*/, "", name); return name }
        FILENAME == ARGV[1] { barred[$1, $2] = 1; next }
        FILENAME == ARGV[2] { planned[$1] = $3; next }
        FILENAME == ARGV[3] {
            if ($3 !~ / (half-configured|unpacked)$/ || ($1 in planned)) next
            stays[bare($1)] = 1
            if ($3 ~ / half-configured$/) is_unmended = 1
            next
        }
        /^Package: / { package = substr($0, 10) }
        /^(Pre-)?Depends: / && is_unmended {
            count = split($0, word, /[ ,|]+/)
            for (i = 2; i <= count; i++) if (bare(word[i]) in stays) needs[package] = 1
        }
        END {
            for (name in planned) if ((bare(name) in needs) && !((name, planned[name]) in barred))
                print name, planned[name], "it needs a package that is not configured", "kept_back"
        }' "$work/barred" "$work/plan" "$work/known" "$work/records" >"$work/more"
    [ -s "$work/more" ] || return 1
    cat "$work/more" >>"$work/barred"
    dist_upgrade=false # a barred version may be what would have prevented a removal
}

# Print the notes of failed_packages without those that were stuck before: apt-get has dpkg try them again in each run.
new_failures() { # files with output
    awk -F '\t' 'FILENAME == ARGV[1] { stuck[$1, $2] = 1; next }
        ($1, $2) in stuck { print "\"name\":\"" $1 "\",\"version\":\"\"," }' "$work/stuck" "$work/known" >"$work/old-failures"
    if [ -s "$work/old-failures" ]; then failed_packages "$@" | grep -v -F -f "$work/old-failures"; else failed_packages "$@"; fi
}

# Say what has become of the packages that were stuck. True if some still are.
report_stuck() {
    [ -s "$work/stuck" ] || return 1
    left=$(interrupted)
    if [ -z "$left" ]; then
        note interrupted what "$(cut -f 1 "$work/stuck" | head -n 20 | join ', ')" repaired: true
        return 1
    fi
    note interrupted what "$left" repaired: false known: true
    remedy='A newer version may repair that; or remove the cause, and patch with --repair.'
    if $is_stuck_unexpected; then
        partly="${partly:+$partly; }an earlier installation is unfinished: $left$(describe_cause "$work/errors"). $remedy"
    else
        note warning text "dpkg has not finished $left. The other updates go on. $remedy"
    fi
}
