# shellcheck shell=sh disable=SC2034,SC2154
# Find the setting by which the target's own preferences keep a security update away.

# Print name and setting for each such update in $work/left. apt is asked for its candidates under each setting alone,
# so its own rules for patterns and priorities apply. An update that only two settings together keep away gets no line.
pinning_settings() {
    awk -F '\t' '$4 == "pinned" && $5 != "false" { print $1 "\t" $3 }' "$work/left" >"$work/pinned-fixes"
    [ -s "$work/pinned-fixes" ] || return 0
    candidates_under /dev/null '' >"$work/unpinned"
    default_release=''
    eval "$(apt-config shell default_release APT::Default-Release)"
    {
        [ -z "$default_release" ] || kept_away APT::Default-Release /dev/null "$default_release"
        for file in "$preferences" "$preference_parts"*; do
            # apt ignores the files that have another extension.
            case ${file##*/} in *.pref) ;; *.* | "$downgrade_pins") continue ;; esac
            [ ! -s "$file" ] || [ ! -f "$file" ] || kept_away "$file" "$file" ''
        done
    } | awk -F '\t' '!seen[$1]++'
}
kept_away() { # name of the setting, file of preferences, default release
    candidates_under "$2" "$3" | awk -F '\t' -v OFS='\t' -v setting="$1" 'FILENAME == ARGV[1] { wanted[$1] = $2; next }
        FILENAME == ARGV[2] { unpinned[$1] = $2; next }
        $2 "" != wanted[$1] "" && $2 "" != unpinned[$1] "" { print $1, setting }' "$work/pinned-fixes" "$work/unpinned" -
}
candidates_under() { # file of preferences, default release
    # shellcheck disable=SC2046 # names hold no blanks
    apt-cache -c "$work/plain.conf" -o="$every_phase" -o="Dir::Etc::preferences=$1" -o="Dir::Etc::preferencesparts=$work/none" \
        -o="APT::Default-Release=$2" policy $(cut -f 1 "$work/pinned-fixes") </dev/null 2>/dev/null |
        awk -v OFS='\t' '/^[^ ]/ { name = $1; sub(/:$/, "", name) } $1 == "Candidate:" { print name, $2 }'
}
