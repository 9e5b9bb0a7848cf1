# shellcheck shell=sh disable=SC2034,SC2154
# A release is blocked if apt keeps one of its updates back for a dependency that is missing or held. With
# --replacements its other updates wait too. $work/blocked has each of those, and the update for which it waits.
#
# They do not wait if one is a security fix, if only the revision of the packaging is new, or if a member of the same
# version is held: whoever holds a database server still wants the updates of its client library.

# Print the updates on which a hold, a pin, a limit of this run or a replacement has decided already.
decided_updates() {
    awk '/^Package: / { name = $2 } /^Status: hold / { print name }' "$status" | cat - "$work/pinned" |
        awk -F '\t' "$awk_named"'FILENAME != ARGV[2] { out[$1] = 1; next } $5 == "pinned" || named(out)' - "$work/updates"
    cat "$work/barred" "$work/withheld"
    of_replacements members
    of_replacements accepted
}

# Leave the chosen updates of blocked releases; false if there are none.
leave_blocked_releases() {
    [ -n "$replacements" ] && [ -f "$work/updates" ] && [ -s "$work/names" ] && ! all_planned "$work/possible" || return
    decided_updates >"$work/decided"
    awk -F '\t' "$awk_version"'upstream($2) "" == upstream($3) ""' "$work/updates" | cat - "$work/possible" "$work/decided" >"$work/unblocked"
    ! all_planned "$work/unblocked" || return
    release_groups "$work/updates" "$work/unblocked" | awk -F '\t' -v OFS='\t' "$awk_version"'
        FILENAME == ARGV[1] { decided[$1] = 1; next }
        FILENAME == ARGV[2] { chosen[$1] = 1; next }
        $2 in chosen { lead[$2] = $1 }
        $2 == $1 { release = upstream($4) "" }
        ($2 in chosen) && $5 == "true" { may_divide[$1] = 1 }
        ($2 in decided) && (($2 in chosen) || upstream($4) "" == release) { may_divide[$1] = 1 }
        END { for (name in lead) if (!(lead[name] in may_divide)) print name, lead[name] }
    ' "$work/decided" "$work/names" - | sort | grep . >>"$work/blocked"
}

report_blocked_releases() {
    cut -f 2 "$work/blocked" | sort -u | while read -r lead; do
        members=$(awk -F '\t' -v lead="$lead" '$2 == lead "" { print $1 }' "$work/blocked" | first_members)
        needs=$(awk -F '\t' -v lead="$lead" '$1 == lead "" { gsub(/ /, ", ", $2); print $2 }' "$work/obstacles")
        caution release_blocked "$lead${needs:+ (needs $needs)} with $members" "$lead" \
            "Not upgraded: $members. apt cannot install $lead of the same release${needs:+, which needs $needs}."
    done
}
