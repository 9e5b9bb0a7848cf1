# shellcheck shell=sh disable=SC2034,SC2154
# Give apt-get reduced copies of the indexes, with only the packages that an upgrade can reach.
#
# Each simulation and each installation goes through all packages of the indexes several times: 60,000 in Debian, of which
# a few thousand at most are installed, essential, or needed by those. The copies are made after apt-get has verified the
# indexes, and keep each record as it is, beside the same Release files. So checksums, trust and pins are the same.

reduced_options() { # for apt-get, one per line; the system's binary caches are not replaced
    printf '%s\n' "-o=Dir::State::lists=$work/reduced" -o=Dir::Cache::pkgcache= -o=Dir::Cache::srcpkgcache=
}

# Print the simulation of an upgrade. One with the reduced indexes counts only if it upgrades all and does nothing else;
# then $work/reduced stays. Where apt-get adds, removes or keeps back a package, or fails, it is asked with the whole ones.
simulate_upgrade() { # arguments for apt-get
    # shellcheck disable=SC2046 # options without blanks
    if reduce_indexes 2>/dev/null && save "$work/reduced-plan" apt -s $(reduced_options) "$@" 2>/dev/null &&
        grep -q -x '[0-9]* upgraded, 0 newly installed, 0 to remove and 0 not upgraded\.' "$work/reduced-plan"; then
        cat "$work/reduced-plan"
    else
        drop_reduced
        apt -s "$@"
    fi
}
drop_reduced() {
    [ ! -d "$work/reduced" ] || rm -rf -- "$work/reduced"
}

# Write $work/reduced. False if that fails, or if no index is both uncompressed and larger than 1 MiB.
reduce_indexes() {
    [ ! -s "$work/solution" ] || return 1 # a repair may need the dependencies of a version that is no candidate
    find -L "$lists" -maxdepth 1 -type f -name '*_Packages' -size +2048 >"$work/large"
    [ -s "$work/large" ] && save "$work/reachable" reachable_packages || return 1
    mkdir "$work/reduced" && link_indexes "$lists" "$work/reduced" || return 1
    rm -f -- "$work/reduced"/*_i18n_Translation-*
    while read -r large_index; do
        # mv replaces the symlink; a redirection would write through it, into the whole index.
        save "$work/reducing" reachable_records "$large_index" </dev/null &&
            mv -f "$work/reducing" "$work/reduced/${large_index##*/}" || return 1
    done <"$work/large"
}
# The names are on the lines without indentation, with all alternatives and providers. apt before 2.0 has no patterns and fails.
reachable_packages() {
    apt-cache -c "$work/apt.conf" depends --recurse --recommends --suggests="${installs_suggests:-false}" \
        --no-conflicts --no-breaks --no-replaces --no-enhances '?or(?installed,?essential)' </dev/null
}
# A record in an unusual form stays, whatever its package.
reachable_records() { # index
    awk -v ORS='\n\n' 'FILENAME == ARGV[1] { if (/^[^ ]/) { sub(/:.*/, ""); reachable["Package: " $0] = 1 }; next }
        { first = substr($0, 1, index($0, "\n") - 1) }
        (first in reachable) || first !~ /^Package: [a-z0-9+.-]+$/ || index($0, "\r")' "$work/reachable" RS= "$1"
}

# Write the output of a command to a file. False if the command fails or the disk is full, which apt does not report.
save() { # file, command
    saved_file=$1
    shift
    [ -z "$({ { "$@" 3>&- || echo failed >&3; } | cat >"$saved_file" || echo full; } 3>&1)" ]
}
