# shellcheck shell=sh disable=SC2034,SC2154
# Give apt reduced copies of the indexes, with only the packages that are installed.
#
# Each call of apt goes through all packages of the indexes several times: 60,000 in Debian, of which some hundreds are
# installed. The copies are made after apt-get has verified the indexes, and keep each record as it is, beside the same
# Release files. So checksums, trust and pins are the same.

# Print apt's options for the copies, one per line; nothing without copies. The system's binary caches are not replaced.
reduced_options() {
    [ -d "$work/reduced" ] || return 0
    printf '%s\n' "-o=Dir::State::lists=$work/reduced" -o=Dir::Cache::pkgcache= -o=Dir::Cache::srcpkgcache=
}
query_indexes() { # configuration file, further arguments for apt-cache; of two settings the later one counts
    query_configuration=$1
    shift
    # shellcheck disable=SC2046 # options without blanks
    apt-cache -c "$query_configuration" $(reduced_options) "$@" </dev/null
}

# Print the simulation of an upgrade. One with the reduced indexes counts only if it upgrades all and does nothing else;
# then $work/reduced stays. Where apt-get adds, removes or keeps back a package, or fails, it is asked with the whole ones.
simulate_upgrade() { # arguments for apt-get
    # shellcheck disable=SC2046 # options without blanks
    if reduce_indexes 2>/dev/null && save "$work/reduced-plan" apt -s $(reduced_options) "$@" 2>/dev/null &&
        grep -q -x '[0-9]* upgraded, 0 newly installed, 0 to remove and 0 not upgraded\.' "$work/reduced-plan" &&
        recommends_the_same "$work/reduced-plan" 2>/dev/null; then
        cat "$work/reduced-plan"
    else
        drop_reduced
        apt -s "$@"
    fi
}
drop_reduced() {
    [ ! -d "$work/reduced" ] || rm -rf -- "$work/reduced"
}

# Whether each new version recommends the same as the installed one. apt-get installs a newly recommended package, and
# says nothing if the indexes lack it. Another version in a recommendation can bring only an alternative.
recommends_the_same() { # simulation
    upgrades=$(simulated "$1" | awk -F '\t' '{ print $1 "=" $3 }')
    [ -n "$upgrades" ] || return 0
    # shellcheck disable=SC2086 # names and versions hold no blanks
    save "$work/reduced-records" query_indexes "$work/apt.conf" show $upgrades || return 1
    awk -v suggests="${installs_suggests:-false}" '/^[^ \t]/ { field = tolower($0); sub(/:.*/, "", field) }
        field == "package" { package = $2 }
        $0 == "" || field != "recommends" && !(field == "suggests" && suggests == "true") { next }
        !index($0, "|") { gsub(/ *\([^)]*\)/, "") }
        FILENAME == ARGV[1] { before[package, $0] = 1; next }
        !((package, $0) in before) { exit 1 }' "$status" "$work/reduced-records"
}

# Write $work/reduced. False if that fails, or if no index is both uncompressed and larger than 1 MiB.
reduce_indexes() {
    [ ! -s "$work/solution" ] || return 1 # a repair may need further packages
    find -L "$lists" -maxdepth 1 -type f -name '*_Packages' -size +2048 >"$work/large"
    [ -s "$work/large" ] && mkdir "$work/reduced" && link_indexes "$lists" "$work/reduced" || return 1
    rm -f -- "$work/reduced"/*_i18n_Translation-*
    while read -r large_index; do
        # mv replaces the symlink; a redirection would write through it, into the whole index.
        save "$work/reducing" installed_records "$large_index" </dev/null &&
            mv -f "$work/reducing" "$work/reduced/${large_index##*/}" || return 1
    done <"$work/large"
}
# The first record stays, so that no index is empty. So does a record in an unusual form, whatever its package.
installed_records() { # index
    awk -v ORS='\n\n' 'FILENAME == ARGV[1] { if (/^Package: /) installed[$0] = 1; next }
        { first = substr($0, 1, index($0, "\n") - 1) }
        (first in installed) || FNR == 1 || first !~ /^Package: [a-z0-9+.-]+$/ || index($0, "\r")' "$status" RS= "$1"
}

# Write the output of a command to a file. False if the command fails or the disk is full, which apt does not report.
save() { # file, command
    saved_file=$1
    shift
    [ -z "$({ { "$@" 3>&- || echo failed >&3; } | cat >"$saved_file" || echo full; } 3>&1)" ]
}
