# shellcheck shell=sh disable=SC2034,SC2154
# Install earlier versions of some packages, and change nothing else.
#
# --downgrade=NAME=FROM=TO=SHA256,... does that with saved packages, instead of an upgrade and without a network. With
# the versions swapped it installs the update again. An empty version means that the package is not installed. The same
# call finishes a run that was killed.
#
# --downgrade-step=NAME,... makes that a step of a search. The installed versions of these packages must be saved first,
# and no saved package is removed, since a later step may need it.
#
# $work/way-back has a line for each package that is to change: name, file (NAME- to remove it), version. $work/before has
# the installed packages. A script provides:
#   state_of           print "held" if the administrator holds a package, "torn" if a killed run has left it unfinished
#   how_to_unhold      print the beginning of a sentence that says how to release a package
#   unpacked_size      print the KiB that a file needs when it is installed
#   prepare_way_back   exit if the package manager is not fit for the downgrade
#   simulate_way_back  whether the package manager would make these changes and no others; else set "obstacle"
#   run_downgrade      call prepare_downgrade, install the files, and end the script
#
# nanny-ops: downgrade
# nanny-ops: downgrade-step
downgrades='' is_search_step=false must_save=''

saving_option() { # false if it is no option of this file or of save.sh
    case $1 in
        --save-packages) saving=true ;;
        --save-packages=*)
            saving=true storage_budget=${1#*=}
            case $storage_budget in '' | *[!0-9]* | 0?* | ????????????????*) fail 2 "--save-packages takes a number of KiB." ;; esac ;;
        --save-seconds=*)
            saving_seconds=${1#*=}
            case $saving_seconds in '' | *[!0-9]* | 0?* | ??????*) fail 2 "--save-seconds takes a number of seconds." ;; esac ;;
        --downgrade-step=*) is_search_step=true must_save=${1#*=} ;;
        --downgrade=*) downgrades="$downgrades,${1#*=}" ;;
        *) return 1 ;;
    esac
}
check_downgrade_option() {
    [ -n "$downgrades" ] || return 0
    set -- '[A-Za-z0-9][A-Za-z0-9._+:~^-]*'
    wrong=$(printf '%s\n' "${downgrades#,}" | tr ',' '\n' |
        grep -v -x -e "$name_pattern=\($1\)\{0,1\}=$1=[0-9a-f]\{64\}" -e "$name_pattern=$1==") || return 0
    fail 2 "--downgrade: '$(printf '%s' "$wrong" | head -n 1)' is not NAME=FROM=TO=SHA256."
}
refuse_downgrade() { # why, package, sentence
    report_saved
    note refused why "$1" name "$2" text "$3"
    fail 9 "nothing was changed: $3"
}

# Add a package to $work/way-back, unless it has the wanted version already.
choose_saved() { # name, from, to, checksum
    # rpm has both versions after a kill.
    present=$(awk -F '\t' -v name="$1" -v from="$2" '$1 == name && (found == "" || found "" != from "") { found = $2 } END { print found }' "$work/before")
    [ "$present" = "$2" ] || [ "$present" = "$3" ] ||
        refuse_downgrade other_version "$1" "$1 has changed since the patch: its version is ${present:-none}, not ${2:-none}."
    case $(state_of "$1") in
        held) [ "$present" = "$3" ] && return
            refuse_downgrade held "$1" "$1 is held on the system itself. $(how_to_unhold "$1") there first." ;;
        torn) ;;
        *) [ "$present" != "$3" ] || return 0 ;;
    esac
    file=$1-
    if [ -n "$3" ]; then
        file=$(saved_file "$1" "$3") ||
            refuse_downgrade not_saved "$1" "$1 $3 is no longer saved: it has expired, made room for a later patch, or was deleted."
        [ "$(digest <"$file")" = "$4" ] || refuse_downgrade damaged "$1" "$file has changed since it was saved."
        echo "${file%/*}" >>"$work/used-sets"
        printf '%s\t%s\n' "$1" "$(unpacked_size "$file")" >>"$work/unpacked"
    fi
    printf '%s\t%s\t%s\n' "$1" "$file" "$3" >>"$work/way-back"
}
# Refuse to leave a package behind that was saved with these, and has got the same version of their source.
check_whole_sources() {
    package_sources >"$work/sources" || fail 100 "the sources of the installed packages cannot be read. Nothing was changed."
    behind=$(sort -u "$work/used-sets" | while read -r folder; do printf '%s\n' "$folder"/*; done | name_saved | awk -F '\t' '
        FILENAME == ARGV[1] { version[$1] = $2; next }
        FILENAME == ARGV[2] { source[$1] = $2 " " $3; next }
        FILENAME == ARGV[3] { named[$1] = 1; if (version[$1] "" == $2 "") goes[source[$1]] = 1; next }
        !($1 in named) && ($1 in version) && version[$1] "" != $2 "" && (source[$1] in goes) { print $1 }
    ' "$work/before" "$work/sources" "$work/asked-plan" - | paste -s -d ' ' -)
    [ -z "$behind" ] || refuse_downgrade incomplete "${behind%% *}" "the packages of one source go together, but these are not named: $behind."
}
plan_downgrade() {
    printf '%s\n' "${downgrades#,}" | tr ',' '\n' | sort -u >"$work/requested"
    cut -d = -f 1-3 "$work/requested" | tr '=' '\t' >"$work/asked-plan"
    : >"$work/way-back"
    while IFS='=' read -r name from to wanted_sum; do choose_saved "$name" "$from" "$to" "$wanted_sum"; done <"$work/requested"
    check_whole_sources
    prepare_way_back
    [ ! -s "$work/way-back" ] || simulate_way_back ||
        refuse_downgrade dependencies '' "$obstacle. If those packages were updated too, take them back together."
    awk -F '\t' 'FILENAME == ARGV[1] { goes[$1] = 1; next } $1 in goes' "$work/way-back" "$work/asked-plan" >"$work/planned"
}

# A search keeps both versions of each update, so its saved packages may take a larger part of the free space.
keep_saved_packages() {
    saved_part=4
    printf '%s\n' "$saved_packages"/* >>"$work/used-sets"
}
check_way_forward() {
    touch "$work/saved" "$work/not-saved"
    unsaved=$(printf '%s\n' "$must_save" | tr ',' '\n' | awk -F '\t' 'FILENAME == ARGV[1] { saved[$1] = 1; next }
        FILENAME == ARGV[2] { if ($2 != "") changes[$1] = 1; next } ($1 in changes) && !($1 in saved) { print; exit }
    ' "$work/saved" "$work/planned" -)
    [ -n "$unsaved" ] || return 0
    clause=$(awk -F '\t' -v name="$unsaved" '$1 == name { print ": " $7 }' "$work/not-saved")
    refuse_downgrade no_way_forward "$unsaved" "the search could not install $unsaved again, because its installed version cannot be saved$clause."
}

# Write $work/planned, and save the versions that it replaces. Nothing is installed yet.
prepare_downgrade() {
    saving=true starts_failed=true
    plan_downgrade
    awk -F '\t' '{ print ($2 == "" ? "install " $1 " " $3 : $3 == "" ? "remove " $1 " " $2 : "replace " $1 " " $2 " -> " $3) }' "$work/planned"
    if $is_search_step; then keep_saved_packages; fi
    [ ! -s "$work/planned" ] || give_way "$work/planned"
    check_room "$work/planned"
    save_packages "$work/asked-plan"
    if $is_search_step; then check_way_forward; fi
}
