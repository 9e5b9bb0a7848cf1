# shellcheck shell=sh disable=SC2034,SC2154
# The pin file, which keeps harmful versions from the target's own apt, such as unattended-upgrades.
#
# It has exact versions only. So unlike "apt-mark hold" it lets a newer version in. A patch does not see it: see
# write_configuration. This script pins what it downgrades, and drops what is outdated. For all else the job calls
# set_pins, since a rollback would erase what the script had written.
#
# nanny-ops: pins

pinned_versions() {
    awk '$1 == "Package:" { name = $2 } $1 == "Pin:" { print name, $3 }' "$preference_parts/$downgrade_pins" 2>/dev/null
}
write_pins() { # name and version on each line of stdin
    set -- "$preference_parts/$downgrade_pins" "$(sort -u | awk '
        NR == 1 {
            print "Explanation: nanny-ops keeps these versions out after a failed or undone update, here or on another machine."
            print "Explanation: Older updates of those packages stay out too. Newer versions are installed as usual."
            print "Explanation: Its list of holds says why. A pin goes with the first patch after its hold has ended."
            print "Explanation: Patches overwrite this file. If you no longer use nanny-ops, you may delete it."
        }
        { printf "Package: %s\nPin: version %s\nPin-Priority: -1\n\n", $1, $2 }')"
    [ -n "$2" ] || { rm -f "$1"; return; }
    [ "$2" != "$(cat "$1" 2>/dev/null)" ] || return 0
    (umask 022 && mkdir -p "$preference_parts" && printf '%s\n' "$2" >"$1~" && mv "$1~" "$1")
}
# Print the pins that apt obeys. It reads its main file first, so a pin of the administrator there can outrank ours.
effective_pins() {
    [ -f "$preference_parts/$downgrade_pins" ] || return 0
    [ -s "${preferences:-}" ] || { pinned_versions; return; }
    # shellcheck disable=SC2046 # names hold no blanks
    priorities=$(apt-cache -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= policy $(pinned_versions | cut -d ' ' -f 1)) || return
    { printf '%s\n' "$priorities" && pinned_versions; } | awk '
        NF == 1 { name = $1; sub(/:$/, "", name) }
        /^     [^ ]/ && $2 >= 0 { outranked[name, $1] = 1 }
        /^[^ ]/ && NF == 2 && !(($1, $2) in outranked)'
}

# Write the file anew. Each argument is KIND=NAME=VERSION:
#   keep     the pins up to this version stay
#   add      the same, and this version is pinned, with the offered ones before it
#   offered  a version that a repository has; after a rollback the indexes no longer know it
# Packages of one source and version go together: else a full upgrade might remove one to update the other. A package
# that is not installed gets no pin, since the corrected version may need it too.
set_pins() {
    packages=$(dpkg-query -W -f='installed ${binary:Package} ${Version} ${source:Package} ${db:Status-Status}\n') || return
    {
        printf '%s\n' "$packages" "$@" | sed "s/=/ /g; s/:$native / /"
        pinned_versions | sed 's/^/pinned /'
    } | awk '
        $1 == "installed" {
            if (NF == 5 && $5 != "config-files") { present[$2] = $3; source[$2] = $4 " " $3; members[$4 " " $3] = members[$4 " " $3] " " $2 }
            next
        }
        $1 == "offered" || $1 == "pinned" { known[$1, $2] = known[$1, $2] " " $3; next }
        $2 in source { held[$1, source[$2], $3] = 1 }
        END {
            for (key in held) {
                split(key, part, SUBSEP)
                for (i = split(members[part[2]], member, " "); i > 0; i--) {
                    name = member[i]
                    print name, present[name], part[3], known["pinned", name], (part[1] == "add" ? part[3] known["offered", name] : "")
                }
            }
        }' | while read -r name present newest candidates; do
        for version in $candidates; do
            "$dpkg" --compare-versions "$present" lt "$version" || continue
            if "$dpkg" --compare-versions "$version" le "$newest"; then echo "$name $version"; fi
        done
    done | write_pins
}

# --- for patch scripts only

warn_of_pins() {
    note warning text "$preference_parts/$downgrade_pins could not be written, so unattended-upgrades may install a harmful update."
}
pin_downgrades() {
    {
        pinned_versions
        while IFS='=' read -r name from to _; do
            if [ -n "$to" ] && "$dpkg" --compare-versions "$to" lt "$from"; then echo "$name $from"; fi
        done <"$work/requested"
    } | write_pins || warn_of_pins
}
drop_outdated_pins() {
    ! $dry_run || return 0
    pinned_versions | while read -r name version; do
        present=$(installed_version "$name")
        if [ -n "$present" ] && "$dpkg" --compare-versions "$present" lt "$version"; then echo "$name $version"; fi
    done | write_pins || warn_of_pins
}
# Report the pins; after a patch also the updates of each package that had several, for the versions between.
report_pins() {
    $dry_run || awk -F '\t' -v OFS='\t' 'NR == FNR { count[$1]++; next } count[$1] > 1 { print $1, $3 }
    ' "$work/versions" "$work/versions" | notes offered name version
    [ -f "$preference_parts/$downgrade_pins" ] || return 0
    drop_outdated_pins
    note pin_file
    effective_pins | tr ' ' '\t' | notes pinned name version
}
