# shellcheck shell=sh disable=SC2034,SC2154
# Report repositories of another release of the distribution; shared by the scripts of dnf, yum, zypper and apk.

# Input: a line for each source, with its description and its release, separated by a tab.
report_other_releases() { # installed release
    cat >"$work/other-sources"
    [ -s "$work/other-sources" ] || return 0
    other_releases=$(cut -f 2 "$work/other-sources" | sort -u | awk '{ printf "%srelease %s", (NR > 1 ? ", " : ""), $0 }')
    sources=$(awk -F '\t' 'NR <= 5 { printf "%s%s", (NR > 1 ? "; " : ""), $1 } END { if (NR > 5) printf "; and %d more", NR - 5 }' "$work/other-sources")
    text="This system runs $(release NAME | grep . || release ID) $1, and a patch does not move it to $other_releases."
    text="$text Nothing is installed from these sources: $sources."
    text="$text To stay on $1, change these sources back to $1, or disable them."
    caution other_release "$other_releases" '' "$text To upgrade, follow the release notes of the distribution."
}

fail_other_release() { # repository
    fail 100 "the repository $1 offers another release, and could not be disabled. Nothing was installed."
}
