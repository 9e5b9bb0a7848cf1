# shellcheck shell=sh disable=SC2034,SC2154
# The folder of saved packages: find them, list them, and remove them when they expire or a patch needs their room.
#
# A set is a folder SOURCE_VERSION, with NAME_VERSION.deb and its checksum for each package. Sets are removed as a
# whole, the oldest first. A colon is written as "=", since apt would take it for a part of a URL or an architecture.

saved_packages=$root/var/cache/nanny-saved-packages
saved_days=14

without_colons() { # text
    case $1 in
        *:*) without_colons "${1%%:*}=${1#*:}" ;;
        *) echo "$1" ;;
    esac
}
saved_file() { # package, version: print its path; false if it is not saved
    set -- "$saved_packages"/*/"$(without_colons "$1_$2").deb"
    [ -f "$1" ] && echo "$1"
}
intact_file() { # the same, if it has the checksum with which it was saved
    set -- "$(saved_file "$@")"
    [ -f "$1.sha256" ] && [ "$(digest <"$1")" = "$(cat "$1.sha256")" ] && echo "$1"
}
name_saved() { # files: print the package and version of each
    printf '%s\n' "$@" | sed -n "s|.*/||; s/=/:/g; s/^\([^_]*\)_\(.*\)\.deb\$/\1$tab\2/p"
}
report_saved() {
    [ -d "$saved_packages" ] || return 0
    installed "$work/known" >"$work/present"
    name_saved "$saved_packages"/*/*.deb | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { version[$1] = $2; next }
        { print $1, $2, version[$1] }' "$work/present" - | notes saved_file name old_version installed
}

# A dry run does this too, since the next patch may be months away.
expire_saved() {
    [ -d "$saved_packages" ] || return 0
    find "$saved_packages" -mindepth 1 -maxdepth 1 -mtime "+$((saved_days - 1))" -exec rm -rf {} + 2>/dev/null
    $dry_run || rm -rf "$saved_packages/.new" # of a run that was killed
}

# Print KiB and path of each set that this run does not use, the oldest first.
spare_sets() {
    stat -c "%Y$tab%n" "$saved_packages"/* 2>/dev/null | sort -n | cut -f 2 | tr '\n' '\0' | xargs -0 -r du -s -k |
        awk -F '\t' 'FILENAME == ARGV[1] { used[$0] = 1; next } !($2 in used)' "$work/used-sets" -
}
add_up() { # the first column
    awk '{ sum += $1 } END { printf "%d\n", sum }'
}
# Remove the oldest sets, and set "freed" to their KiB. If all would not be enough, remove none and return false.
free_saved() { # KiB
    freed=0
    spare_sets >"$work/spare"
    [ "$(add_up <"$work/spare")" -ge "$1" ] || return 1
    while [ "$freed" -lt "$1" ] && IFS="$tab" read -r set_size set_path; do
        if $dry_run; then
            echo "$set_path" >>"$work/used-sets" # so that it counts once
        else
            echo "Removing the saved packages ${set_path##*/} to make room."
            rm -rf "$set_path"
        fi
        freed=$((freed + set_size))
    done <"$work/spare"
}

# Print the KiB that stay free beside the saved packages when a plan is installed; nothing if that is unknown.
room_after() { # plan
    # shellcheck disable=SC2046 # seven numbers, and three words for each file system
    set -- $(room_needed "$1") $(room_on /var/cache -k) $(room_on /usr -k)
    [ $# -ge 10 ] || return 0
    if [ "${10}" = "${13:-}" ]; then echo $(($8 - $1 - $2)); else echo $(($8 - $1)); fi
}
# KiB that are left to the scripts of packages; machine/procedure/disk_space.py demands as much before each patch.
room_reserve=204800

# Remove saved packages that are in the way of a plan. A dry run only tells check_room of their room.
give_way() { # plan
    [ -d "$saved_packages" ] || return 0
    set -- "$(room_after "$1")" "$(spare_sets | add_up)"
    [ -n "$1" ] && [ "$1" -lt "$room_reserve" ] && [ $(($1 + $2)) -ge 0 ] || return 0
    free_saved $((room_reserve - $1)) || free_saved "$2"
    if $dry_run; then reclaimable=$freed; else sync -f "$saved_packages"; fi # ZFS and btrfs free blocks late
}
