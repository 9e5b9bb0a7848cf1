# shellcheck shell=sh disable=SC2034,SC2154
# The folder of saved packages: find them, list them, and remove them when they expire or a patch needs their room.
#
# A set is a folder SOURCE_VERSION, with NAME_VERSION.SUFFIX and its checksum for each package. Sets are removed as a
# whole, the oldest first. A colon is written as "=", since apt would take it for a part of a URL or an architecture, and
# an underscore in a name as "@". A script sets "suffix", and provides installed.

saved_packages=$root/var/cache/nanny-saved-packages
saved_days=14

# The sets of originals.sh that only wait for their update have this date, and so are the first to make room.
stock_date=200001010000 stock_days=3650
keeps_installed=false

replaced() { # character, its replacement, text
    case $3 in
        *"$1"*) replaced "$1" "$2" "${3%%"$1"*}$2${3#*"$1"}" ;;
        *) echo "$3" ;;
    esac
}
file_name() { # package, version
    case $1 in *_*) set -- "$(replaced _ @ "$1")" "$2" ;; esac
    replaced : = "$1_$2.$suffix"
}
saved_file() { # package, version: print its path; false if it is not saved
    set -- "$saved_packages"/*/"$(file_name "$1" "$2")"
    [ -f "$1" ] && echo "$1"
}
intact_file() { # the same, if it has the checksum with which it was saved
    set -- "$(saved_file "$@")"
    [ -f "$1.sha256" ] && [ "$(digest <"$1")" = "$(cat "$1.sha256")" ] && echo "$1"
}
name_saved() { # stdin has paths: print the package, version and set of each
    awk -F / -v OFS='\t' -v end=".$suffix" 'substr($NF, length($NF) - 3) == end && (at = index($NF, "_")) {
        file = substr($NF, 1, length($NF) - 4); gsub(/=/, ":", file); name = substr(file, 1, at - 1); gsub(/@/, "_", name)
        print name, substr(file, at + 1), substr($0, 1, length($0) - length($NF) - 1) }'
}
list_saved() {
    printf '%s\n' "$saved_packages"/*/*."$suffix" | name_saved
}
report_saved() {
    [ -d "$saved_packages" ] || return 0
    installed "$work/known" >"$work/present"
    find "$saved_packages" -mindepth 1 -maxdepth 1 -mtime "+$stock_days" >"$work/stock"
    list_saved | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { version[$1] = $2; next } FILENAME == ARGV[2] { waits[$0] = 1; next }
        !($3 in waits) { print $1, $2, version[$1] }' "$work/present" "$work/stock" - | notes saved_file name old_version installed
}

# A dry run does this too, since the next patch may be months away. With "keeps_installed", installed versions stay.
expire_saved() {
    [ -d "$saved_packages" ] || return 0
    if $keeps_installed; then
        list_saved | awk -F '\t' 'FILENAME == ARGV[1] { has[$1, $2] = 1; next } ($1, $2) in has { print $3 }' "$work/before" -
    fi >"$work/lasting"
    find "$saved_packages" -mindepth 1 -maxdepth 1 -mtime "+$((saved_days - 1))" 2>/dev/null |
        awk 'FILENAME == ARGV[1] { lasts[$0] = 1; next } !($0 in lasts)' "$work/lasting" - | tr '\n' '\0' | xargs -0 -r rm -rf
    $dry_run || rm -rf "$saved_packages/.new" "$saved_packages/.fetched" # of a run that was killed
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
