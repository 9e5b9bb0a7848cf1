# shellcheck shell=sh disable=SC2034,SC2154
# Saved packages and downgrades for dnf, zypper and apk, with the distribution's original, signed files.
#
# Most repositories drop a version when it is replaced. So each patch also keeps the files that it downloads, and stocks
# those of the other installed packages while they are still offered. A script provides:
#   offered_versions  print name and version of what the repositories have of some packages; false if that is unknown
#   download          fetch the packages of $work/wanted (name, version) to $fetched_folder, within $time_limit
#   begin_keeping     prepare for take_downloads, which brings the files that the upgrade has downloaded there
#   original_files    print name, version and path of each file there that is complete, and is the installed package
#   find_ties         add pairs of packages that replace or need each other to $work/ties, if a plan adds or removes some
#   torn_packages     print the packages whose files are not all in place; unfinished_packages may print more
#   try_way_back      print the changes that the files would make (name, old version, version); false if it is refused
#   install_way_back  install them
#   note_configuration  record what a downgrade has to know of the configuration files before an update
#   list_updates      write $work/available, from the indexes that are there if "is_cached" is set
keeps_installed=true keeps_downloads=false
fetched_folder=$saved_packages/.fetched
time_limit='' is_cached=false

tidy_saved() {
    : >"$work/used-sets"
    [ -d "$saved_packages" ] && installed >"$work/before" || return 0
    expire_saved
    $dry_run || give_way /dev/null # the indexes need room too
}

# ---- Saving ----------------------------------------------------------------------------------------------------------

# Tied packages take all packages of their sources with them.
replaced_together() {
    touch "$work/ties"
    [ -n "$downgrades" ] || find_ties
    awk -F '\t' -v OFS='\t' 'function top(name) { name = name in source ? source[name] : "+" name; while (name in above) name = above[name]; return name }
        FILENAME == ARGV[1] { source[$1] = $2; next }
        FILENAME == ARGV[2] { planned[$1] = 1; is_upgrade[$1] = $2 != "" && $3 != ""; next }
        ($1 in planned) && ($2 in planned) && top($1) != top($2) { above[top($1)] = top($2); tied[$1] = 1 }
        END {
            for (name in tied) is_group[top(name)] = 1
            for (name in planned) if (name in source) {
                rank = !is_upgrade[name] name
                if (!(top(name) in lead) || rank < best[top(name)]) { lead[top(name)] = name; best[top(name)] = rank }
            }
            for (name in planned) if (top(name) in is_group && top(name) in lead) print name, lead[top(name)]
        }' "$work/sources" "$work/plan" "$work/ties"
}

# Write $work/wanted: the packages of $work/lacking (source, name, version) whose whole source is offered and fits into
# some KiB, in that order. $work/offers has what is offered.
choose_downloads() { # KiB
    : >"$work/wanted"
    : >"$work/offers"
    [ -s "$work/lacking" ] || return 0
    are_offers_known=true
    # shellcheck disable=SC2046 # names hold no blanks
    (offered_versions $(cut -f 2 "$work/lacking")) >"$work/offers" || are_offers_known=false
    awk -F '\t' -v room="$1" -v part="$packed_part" 'FILENAME == ARGV[1] { size[$1] = $4; next }
        FILENAME == ARGV[2] { is_offered[$1, $2] = 1; next }
        !($1 in kib) { order[++count] = $1 }
        { kib[$1] += size[$2] / part + 8; rows[$1] = rows[$1] $2 "\t" $3 "\n"; if (!(($2, $3) in is_offered)) is_gone[$1] = 1 }
        END { for (i = 1; i <= count; i++) if (!(order[i] in is_gone) && kib[order[i]] <= room) { room -= kib[order[i]]; printf "%s", rows[order[i]] } }
    ' "$work/sources" "$work/offers" "$work/lacking" >"$work/wanted"
}
open_fetched() {
    rm -rf "$fetched_folder" && mkdir -p "$fetched_folder" && chmod 700 "$saved_packages"
}
# Download $work/wanted, and list the result in $work/fetched. A fifth of the time is left for storing the files.
fetch_wanted() {
    : >"$work/fetched"
    [ -s "$work/wanted" ] && ! $dry_run && has_time_to_save && open_fetched || return 0
    time_limit="timeout $((saving_seconds * 4 / 5 + 1))"
    (download)
    time_limit=''
    original_files >"$work/fetched"
}
# Print the smaller of some KiB and what the storage allows.
within_storage() {
    if [ -n "$storage_budget" ] && [ "$storage_budget" -lt "$1" ]; then echo "$storage_budget"; else echo "$1"; fi
}

prepare_saving() {
    cut -f 4 "$work/to-save" | sed "s|^|$saved_packages/|" >>"$work/used-sets"
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { rows[$1] = rows[$1] $1 OFS $2 OFS $3 "\n"; next } $3 == "" { printf "%s", rows[$2] }
    ' "$work/to-save" "$work/sources-to-save" | while IFS="$tab" read -r source_name name old; do
        intact_file "$name" "$old" >/dev/null || printf '%s\t%s\t%s\n' "$source_name" "$name" "$old"
    done >"$work/lacking"
    [ -s "$work/lacking" ] || return 0
    choose_downloads "$(within_storage $((guest_budget + $(spare_sets | add_up))))"
    fetch_wanted
}
is_obtainable() { # name, version
    ! grep -q -s -x -F -e "$1$tab$2" "$work/offers" || return 0
    if ${are_offers_known:-true}; then why=unavailable; else why=not_fetched; fi
}
obtain_package() { # name, version, file
    set -- "$@" "$(awk -F '\t' -v name="$1" -v version="$2" '$1 == name && $2 == version "" { print $3; exit }' "$work/fetched")"
    if [ -n "$4" ]; then mv "$4" "$3"; return; fi
    if grep -q -x -F -e "$1$tab$2" "$work/wanted"; then why=not_fetched; else why=no_room; fi
    return 1
}

# Move the files of $work/fetched into their sets, as far as the budget reaches; they replace no other set.
stock_fetched() {
    [ -s "$work/fetched" ] || return 0
    package_sources | awk -F '\t' -v OFS='\t' 'FILENAME == "-" { if ($5 == "") set[$1] = $2 "_" $3; next }
        $1 in set { gsub(/[:\/]/, "=", set[$1]); print $0, set[$1] }' - "$work/fetched" >"$work/to-stock"
    : >"$work/new-sets"
    while IFS="$tab" read -r name version file set_name; do
        size=$(($(stat -c %s "$file") / 1024 + 8)) folder=$saved_packages/$set_name
        [ "$size" -le "$(within_storage "$guest_budget")" ] || continue
        if mkdir "$folder"; then echo "$folder" >>"$work/new-sets"; fi
        target=$folder/$(file_name "$name" "$version")
        # The node may have recorded the checksum of a file that is there.
        [ -e "$target" ] || { digest <"$file" >"$target.sha256" && mv "$file" "$target" && spend "$size"; }
    done <"$work/to-stock" 2>/dev/null
    tr '\n' '\0' <"$work/new-sets" | xargs -0 -r touch -t "$stock_date"
    rm -rf "$fetched_folder"
}
# Whether the repositories keep superseded versions, so that a download before their update is early enough.
has_archive() {
    case $distribution:$(release VERSION_ID) in rhel:* | centos:* | rocky:8* | almalinux:8*) ;; *) return 1 ;; esac
}
# Download the installed versions that have no file yet: first those that processes use, then the smallest.
stock_up() {
    grep -h -o ' /.*' "$root"/proc/[0-9]*/maps 2>/dev/null | sed 's/^ //; s/ (deleted)$//; s|^/usr/|/|' | sort -u >"$work/stems"
    package_sources >"$work/sources"
    list_saved >"$work/stocked"
    package_files | sed "s|$tab/usr/|$tab/|" | awk -F '\t' 'FILENAME == ARGV[1] { is_mapped[$0] = 1; next } $2 in is_mapped { print $1 }
    ' "$work/stems" - >"$work/in-use"
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { is_used[$1] = 1; next } FILENAME == ARGV[2] { has_file[$1, $2] = 1; next }
        FILENAME == ARGV[3] { if ($2 != "") has_file[$1, $2] = 1; next } FILENAME == ARGV[4] { version[$1] = $2; next }
        $5 == "" && !(($1, version[$1]) in has_file) { print !($1 in is_used), $4, $2, $1, version[$1] }
    ' "$work/in-use" "$work/stocked" "$work/plan" "$work/present" "$work/sources" | sort -k 1,1n -k 2,2n | cut -f 3- >"$work/lacking"
    stock_lacking
}
stock_lacking() {
    choose_downloads "$(within_storage "$guest_budget")"
    fetch_wanted
    stock_fetched
}

before_install() {
    [ -z "$downgrades" ] || return 0
    [ ! -s "$work/plan" ] || give_way "$work/plan"
    check_room "$work/plan"
    $saving || return 0
    save_packages "$work/plan"
    ! $dry_run || return 0
    note_configuration
    begin_saving "$work/plan"
    # The new versions come first: a search needs them to install an update again.
    incoming=$(room_needed "$work/plan" | cut -d ' ' -f 1)
    if [ -s "$work/plan" ]; then keeps_downloads=true; fi
    spend "$incoming"
    has_archive || stock_up
    spend $((-incoming))
    has_time_to_save # stock_installed gets the remaining seconds
    ! $keeps_downloads || begin_keeping
}
# The package managers download nothing from a repository in a local folder, so ask them for the files that are missing.
stock_installed() {
    saving_ends=$(($(date +%s) + saving_seconds))
    package_sources >"$work/sources"
    list_saved | awk -F '\t' -v OFS='\t' 'FILENAME == "-" { has_file[$1, $2] = 1; next }
        FILENAME == ARGV[2] { if ($3 != "" && !(($1, $3) in has_file)) version[$1] = $3; next }
        $5 == "" && ($1 in version) { print $2, $1, version[$1] }' - "$work/done" "$work/sources" >"$work/lacking"
    stock_lacking
}
after_install() {
    if $keeps_downloads; then
        take_downloads
        original_files >"$work/fetched"
        stock_fetched
        [ -n "$stopped" ] || stock_installed
    fi
    rm -rf "$fetched_folder"
    [ -z "$downgrades" ] || (report_pending)
    report_pins
    report_saved
}

# ---- Downgrades ------------------------------------------------------------------------------------------------------

state_of() { # package
    if grep -q -x -F -e "$1" "$work/unfinished"; then
        echo torn
    elif [ -n "$(echo "$1" | matching "$work/held")" ]; then
        echo held
    fi
}
unpacked_size() { # file
    echo $(($(stat -c %s "$1") * packed_part / 1024))
}
# Link the files to plain names, and set "way_back" to those: the package managers take some characters for URLs.
prepare_way_back() {
    mkdir -p "$work/files" && way_back='' number=0
    while IFS="$tab" read -r _ file version; do
        number=$((number + 1))
        [ -z "$version" ] || { ln -s "$file" "$work/files/$number.$suffix" && way_back="$way_back $work/files/$number.$suffix"; }
    done <"$work/way-back"
}
simulate_way_back() {
    if ! try_way_back >"$work/simulation"; then
        ! grep -q -s 'No space left' "$said.errors" || { note ended how disk_full && fail 7 "not enough disk space$(describe_cause "$said.errors"). Nothing was changed."; }
        obstacle="$program cannot install these versions$(describe_cause "$said.errors" "$said")"
        return 1
    fi
    obstacle=$(awk -F '\t' -v program="$program" 'FILENAME == ARGV[1] { is_torn[$1] = 1; next }
        FILENAME == ARGV[2] { wanted[$1] = $3 ""; next }
        ($1 in wanted) && wanted[$1] == $3 "" { done[$1] = 1; next }
        ++count <= 10 { others = others ", " ($2 == "" ? "install " : $3 == "" ? "remove " : "replace ") $1 }
        END {
            for (name in wanted) if (!(name in done) && !(name in is_torn)) missed = missed ", " name
            if (count) print program " would also" substr(others, 2); else if (missed != "") print program " would not change" substr(missed, 2)
        }' "$work/unfinished" "$work/way-back" "$work/simulation")
    [ -z "$obstacle" ]
}
# Print the requested packages that do not have exactly the wanted version. The exit code of a package manager does not
# tell: after a kill, dnf does nothing and reports success.
missed_downgrades() {
    installed | awk -F '\t' 'FILENAME == "-" { version[$1] = version[$1] $2; next } version[$1] "" != $3 "" { print $1 }' - "$work/asked-plan"
    torn_packages | awk -F '\t' 'FILENAME == "-" { is_torn[$1] = 1; next } $1 in is_torn { print $1 }' - "$work/asked-plan"
}
perform_downgrade() {
    install_way_back
    [ -n "$(missed_downgrades)" ] || return 0
    is_complete=false
    return 100
}
# Report all updates as left. This reads no repository, so at least the downgraded updates are added.
report_pending() {
    said=$work/listing is_cached=true only_given=true security_only=false
    installed >"$work/present"
    for emptied in only plan available; do : >"$work/$emptied"; done
    if (list_updates) >"$work/listing-notes" 2>/dev/null; then cat "$work/listing-notes"; fi
    while IFS="$tab" read -r name from to; do
        if [ -n "$from" ] && [ -n "$to" ] && is_older "$to" "$from" && grep -q -x -F -e "$name$tab$to" "$work/present"; then
            printf '%s\t%s\t%s\n' "$name" "$to" "$from"
        fi
    done <"$work/planned" >>"$work/available"
    leave
    notes_left <"$work/left"
}
run_downgrade() {
    : >"$work/used-sets"
    # The named packages may be unfinished, by their update or by a downgrade that was killed. Others need --repair.
    unfinished_packages >"$work/unfinished"
    if printf '%s\n' "$downgrades" | tr ',' '\n' | sed 's/=.*//; /^$/d' | grep -q -v -x -F -f - "$work/unfinished"; then
        check_interrupted
        unfinished_packages >"$work/unfinished"
    fi
    installed >"$work/before" || fail 100 "the list of installed packages cannot be read."
    is_cached=true
    prepare_downgrade
    is_cached=false
    cp "$work/planned" "$work/plan"
    perform() { perform_downgrade; }
    carry_out
    exit
}
