# shellcheck shell=sh disable=SC2034,SC2154
# Limit a plan to the versions of --versions, which the canaries of a rollout have got.
#
# nanny-ops: versions
#
# A script provides replan, which plans again without the versions in $work/withheld: name, installed version, version,
# why, security. The reasons are "tested_gone" (the listed version is not offered), "untested" (no canary speaks for the
# package) and "newer_than_tested".
can_limit=true

prepare_limit() {
    printf '%s\n' "$versions" | tr ',' '\n' >"$work/tested"
    printf '%s\n' "$untested" | tr ',' '\n' >"$work/untested"
    : >"$work/withheld"
    : >"$work/replacing" # packages whose tested version has gone, and which may have the newest instead
}

# awk: a name without its architecture.
awk_bare=$awk_plain_name'function bare(name) { sub(/:.*/, "", name); return plain_name(name) }
'
# Print the changes of a plan that are not to a listed version, in the form of $work/withheld.
unlisted() { # plan, installed packages
    awk -F '\t' -v OFS='\t' "$awk_bare"'FILENAME == ARGV[1] { has[$1] = has[$1 "=" $2] = 1; next }
        FILENAME == ARGV[2] { tested[$0] = 1; if (!($0 in has)) { sub(/=.*/, ""); due[$0] = 1 }; next }
        FILENAME == ARGV[3] { untested[$0] = 1; next }
        $3 == "" || (bare($1) "=" $3) in tested { next }
        { why = "newer_than_tested" }
        !($1 in has) || "*" in untested { why = "untested" }
        bare($1) in due { why = "tested_gone" }
        bare($1) in untested { why = "untested" }
        { print $1, $2, $3, why, $5 }' "$2" "$work/tested" "$work/untested" "$1"
}

# Plan again until only allowed changes are left. Untested packages come last: a version that is withheld anyway may be
# all that needs them.
withhold() { # plan, installed packages
    tries=0
    while :; do
        unlisted "$@" | awk -F '\t' -v rule="$if_untested" 'FILENAME == ARGV[1] { replacing[$1] = 1; next }
            $1 in replacing { next }
            $4 != "untested" { print; some = 1; next }
            rule != "install" { last = last $0 "\n" }
            END { if (!some) printf "%s", last }' "$work/replacing" - >"$work/off"
        [ -s "$work/off" ] || return 0
        tries=$((tries + 1))
        [ "$tries" -le 20 ] || fail 100 "no plan was found without $(cut -f 1,3 "$work/off" | head -n 1 | tr '\t' ' '), which no canary got."
        cat "$work/off" >>"$work/withheld"
        replan
    done
}

# Print the newest withheld version of each package. If the plan has the package, its tested version has not gone.
withheld() { # plan
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { planned[$1] = 1; next }
        $1 in planned { $4 = "newer_than_tested" } !seen[$1]++' "$1" "$work/withheld"
}

limit_plan() { # plan, installed packages
    $limited || return 0
    withhold "$@"
    if [ "$if_gone" = install ] && withheld "$1" | grep "${tab}tested_gone$tab" >"$work/gone"; then
        cat "$work/gone" >>"$work/replacing"
        : >"$work/withheld"
        replan
        withhold "$@"
    fi
    halting=$(withheld "$1" | awk -F '\t' -v ORS='; ' -v gone="$if_gone" -v untested="$if_untested" '
        $4 == "tested_gone" && gone == "halt" && ++count <= 5 { print "the tested version of " $1 " is not offered, only " $3 }
        $4 == "untested" && untested == "halt" && ++count <= 5 { print "no canary had " $1 " " $3 }')
    [ -n "$halting" ] || return 0
    withheld "$1" | notes_left
    fail 8 "nothing was changed: ${halting%; }."
}

# Add the withheld versions to $work/left, and name the packages that the plan has though no canary got them.
report_limit() { # plan, installed packages
    $limited || return 0
    withheld "$1" | cat - "$work/left" | awk -F '\t' '!seen[$1]++' >"$work/both" && mv "$work/both" "$work/left"
    unlisted "$@" | notes untested name
}
