# shellcheck shell=sh disable=SC2034,SC2154
# With --distribution-only, keep back the updates that do not come from the distribution. The job asks for that in a
# guest without a snapshot or backup: a vendor's release may convert data, which no downgrade converts back.
#
# nanny-ops: distribution-only
#
# $work/from-vendors has the names of the packages that are kept back.
can_leave_vendors=true

# For apt: bar all newer versions of each package whose candidate is from another source. An older candidate could move
# the package to another source. True if there were any.
bar_vendors() {
    : >"$work/from-vendors"
    $distribution_only || return 1
    grep -q '^Package files:' "$work/policy" || fail 100 "apt-cache cannot list the origins of the updates."
    # Only the new version counts here, so it also takes the place of the installed version.
    awk -F '\t' -v OFS='\t' '$5 == "candidate" { print $1, $3, $3 }' "$work/versions" >"$work/candidates"
    update_origins "$work/candidates" | awk -F '\t' '$2 ~ /^(vendor|proxmox|backport)$/ { print $1 }' >"$work/from-vendors"
    [ -s "$work/from-vendors" ] || return 1
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { stays[$1] = 1; next } $1 in stays { print $1, $3, "it is from a vendor", "unprotected" }
    ' "$work/from-vendors" "$work/versions" >>"$work/barred"
}

# For rpm: exclude each package whose vendor has supplied none of the base system. openSUSE Leap has two such vendors.
exclude_vendors() {
    : >"$work/from-vendors"
    $distribution_only || return 0
    rpm -qa --qf '%{NAME}\t%{VENDOR}\n' >"$work/vendors" || fail 100 "rpm cannot list the vendors of the packages."
    awk -F '\t' 'FNR == NR { if ($1 ~ /^(glibc|filesystem|rpm|(openSUSE|Leap)-release)$/) own[$2] = 1; next }
        $1 != "gpg-pubkey" && !($2 in own) { print $1 }' "$work/vendors" "$work/vendors" |
        sort -u | matching "$work/exclude" not >"$work/from-vendors"
    cat "$work/from-vendors" >>"$work/exclude"
}

# Give those packages their reason in $work/left, unless a hold or the task's selection leaves them anyway.
report_left_vendors() {
    awk -F '\t' -v OFS='\t' "$awk_plain_name"'FILENAME == ARGV[1] { vendor[$1] = 1; next }
        $4 == "kept_back" && (plain_name($1) in vendor) { $4 = "unprotected" } { print }
    ' "$work/from-vendors" "$work/left" >"$work/both" && mv "$work/both" "$work/left"
}
