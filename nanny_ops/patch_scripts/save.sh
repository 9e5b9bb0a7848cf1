# shellcheck shell=sh disable=SC2034,SC2154
# With --save-packages, save the installed version of each package that a plan replaces or removes, for a later
# downgrade. A source is saved as a whole or not at all, and no failure here stops the patch.
#
# A script provides:
#   package_sources    print each installed package: name, source, version of the source, KiB, what forbids saving it;
#                      false if the list cannot be read
#   update_origins     print name and origin for each upgrade of a plan; only "distribution" is downgraded unasked
#   replaced_together  print the packages that have to go back together, each with the name of an installed one of them
#   prepare_saving     get ready for the packages in $work/to-save
#   is_obtainable      whether there can be a file of a package and version; else set "why"
#   obtain_package     write that file to the path in the third argument; on failure it may set "why"
#
# nanny-ops: save-packages
saving=false storage_budget=''

# Saved packages take at most this part of the free space. A package is expected to shrink to this part of its files.
saved_part=10 packed_part=3
# The seconds that are left for saving in this run, since the patch has a time limit.
saving_seconds=300

# awk: a version without its packager's part and its last number. A date, as of tzdata, is no series.
awk_series='function series(version) { sub(/-[^-]*$/, "", version); sub(/([+~^]|ubuntu|_p[0-9]).*/, "", version); sub(/\.[0-9]+$/, "", version); return version }
function is_new_series(old, new) { return series(new) !~ /(^|[.:])20[0-9][0-9]/ && series(old) "" != series(new) "" }
'

# Write $work/to-save: source, name, old version, set, origin, new version. Print each source with its expected KiB and
# what forbids saving it, the smallest first, so that a large one does not displace many. A replacement counts as one
# source, with the packages that it adds.
sources_to_save() { # plan
    package_sources >"$work/sources"
    update_origins "$1" >"$work/update-origins"
    replaced_together >"$work/together"
    awk -F '\t' -v OFS='\t' -v list="$work/to-save" -v added="$work/added" -v part="$packed_part" '
        FILENAME == ARGV[1] { source[$1] = $2; set[$1] = $2 "_" $3; size[$1] = $4; forbids[$1] = $5; next }
        FILENAME == ARGV[2] { origin[$1] = $2; next }
        FILENAME == ARGV[3] { source[$1] = source[$2]; is_replacing[$1] = 1; next }
        $2 == "" && ($1 in is_replacing) { print $1, source[$1], $3 >added }
        $2 == "" || !($1 in source) { next }
        {
            gsub(/[:\/]/, "=", set[$1])
            print source[$1], $1, $2, set[$1], origin[$1], $3 >list
            expected[source[$1]] += size[$1] / part + 8
        }
        forbids[$1] != "" { obstacle[source[$1]] = forbids[$1] }
        END { for (name in expected) printf "%d\t%s\t%s\n", expected[name], name, obstacle[name] }
    ' "$work/sources" "$work/update-origins" "$work/together" "$1" | sort -n
}

# Set the KiB that may still be written: "guest_budget", and "storage_budget" unless the storage has no limit.
read_budgets() { # plan
    room=$(room_after "$1") taken=$(du -s -k "$saved_packages" 2>/dev/null | add_up)
    room=$((${room:-0} + taken))
    guest_budget=$((room / saved_part))
    [ "$guest_budget" -le $((room - room_reserve)) ] || guest_budget=$((room - room_reserve))
    guest_budget=$((guest_budget - taken + reclaimable))
    case ${storage_free:-} in '' | *[!0-9]*) return 0 ;; esac
    # shellcheck disable=SC2046 # seven numbers
    set -- $(room_needed "$1")
    room=$(((storage_free - storage_reserve - $1 - $7) / saved_part))
    if [ -z "$storage_budget" ] || [ "$room" -lt "$storage_budget" ]; then storage_budget=$room; fi
}
# Whether so much can be saved, if need be in place of older sets; else set "why". Removing those does not help the
# storage, where a snapshot keeps their blocks.
make_room() { # KiB
    if [ -n "$storage_budget" ] && [ "$1" -gt "$storage_budget" ]; then why=no_storage && return 1; fi
    [ "$1" -gt "$guest_budget" ] || return 0
    free_saved $(($1 - guest_budget)) || { why=no_room && return 1; }
    guest_budget=$((guest_budget + freed))
}
has_time_to_save() { # else set "why"
    saving_seconds=$((saving_ends - $(date +%s)))
    [ "$saving_seconds" -gt 0 ] || { why=no_time && return 1; }
}
spend() { # KiB
    guest_budget=$((guest_budget - $1))
    [ -z "$storage_budget" ] || storage_budget=$((storage_budget - $1))
}

# Obtain the packages of $work/unsaved, and move them into their sets once all are complete. On failure set "why".
pack_source() {
    why=failed packing=$saved_packages/.new
    rm -rf "$packing" && mkdir -p "$packing/done" && chmod 700 "$saved_packages" || return
    while read -r name old set_name; do
        file=$packing/done/$(file_name "$name" "$old")
        has_time_to_save && obtain_package "$name" "$old" "$file" && digest <"$file" >"$file.sha256" || return
    done <"$work/unsaved"
    # By their lengths: ZFS counts the blocks of a new file only later.
    packed=$(stat -c %s "$packing"/done/*."$suffix" | awk '{ print int($1 / 1024) + 8 }' | add_up)
    make_room "$packed" && sync "$packing"/done/* || return
    while read -r name old set_name; do
        file=$packing/done/$(file_name "$name" "$old")
        mkdir -p "$saved_packages/$set_name" && mv "$file.sha256" "$file" "$saved_packages/$set_name/" || return
    done <"$work/unsaved"
    spend "$packed"
    why=''
}

# Save the packages of $work/members, and leave the reason in "why" if that is not possible. A file that is there already
# stays, so that a checksum which the node has recorded remains valid.
save_source() { # expected KiB, obstacle
    why=''
    while IFS="$tab" read -r _ name old set_name _; do
        if file=$(intact_file "$name" "$old"); then
            $dry_run || touch "${file%/*}"
            echo "${file%/*}" >>"$work/used-sets"
        else
            echo "$saved_packages/$set_name" >>"$work/used-sets"
            echo "$name $old $set_name"
            # A downgrade that was killed may have replaced it already.
            if grep -q -x -F "$name$tab$old" "$work/present"; then is_obtainable "$name" "$old"; else why=unfinished; fi
        fi
    done <"$work/members" >"$work/unsaved"
    [ -s "$work/unsaved" ] || return 0
    why=${2:-$why}
    [ -z "$why" ] && has_time_to_save && make_room "$1" || return 0
    if $dry_run; then spend "$1" && return; fi
    pack_source 2>"$work/pack-errors"
    rm -rf "$saved_packages/.new"
}
why_not_saved() {
    case $why in
        no_room) echo 'saved packages may take no more of the free disk space' ;;
        no_storage) echo "the guest's storage has too little free space" ;;
        no_time) echo 'that would take too much of the time limit' ;;
        unsupported) echo 'installing its earlier version would not undo the update' ;;
        unfinished) echo 'its installation is not finished' ;;
        unavailable) echo 'no repository offers it any more' ;;
        not_fetched) echo 'it could not be downloaded' ;;
        *) echo "it could not be repacked: $(grep -v -e '^+' -e 'warning:' "$work/pack-errors" | head -n 1)" ;;
    esac
}
# Add the packages of $work/members to the rows for the notes.
record_source() {
    if [ -n "$why" ]; then
        clause=$(why_not_saved)
        echo "The installed version of $source_name is not saved: $clause."
    fi
    while IFS="$tab" read -r _ name old _ origin new; do
        row=$name$tab$source_name$tab$old$tab$new$tab$origin sum=''
        if [ -n "$why" ]; then
            printf '%s\t%s\t%s\n' "$row" "$why" "$clause" >>"$work/not-saved"
        else
            $dry_run || read -r sum <"$(saved_file "$name" "$old").sha256"
            printf '%s\t%s\n' "$row" "$sum" >>"$work/saved"
        fi
    done <"$work/members"
}

begin_saving() { # plan
    saving_ends=$(($(date +%s) + saving_seconds))
    installed "$work/known" >"$work/present"
    read_budgets "$1"
}
save_packages() { # plan
    $saving && [ -s "$1" ] || return 0
    : >"$work/saved"
    : >"$work/not-saved"
    : >"$work/added"
    : >"$work/to-save"
    begin_saving "$1"
    sources_to_save "$1" >"$work/sources-to-save"
    prepare_saving
    while IFS="$tab" read -r expected source_name obstacle; do
        awk -F '\t' -v source="$source_name" '$1 == source ""' "$work/to-save" >"$work/members"
        save_source "$expected" "$obstacle"
        record_source
    done <"$work/sources-to-save"
    notes saved name source old_version version origin sha256 <"$work/saved"
    notes saved name source version old_version sha256 <"$work/added"
    notes not_saved name source old_version version origin why text <"$work/not-saved"
}
