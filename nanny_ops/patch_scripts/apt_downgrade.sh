# shellcheck shell=sh disable=SC2034,SC2154
# The part of downgrade.sh that is apt's own.

# ---- The mechanism, which apt_stop.sh uses too -----------------------------------------------------------------------
# $work/way-back has a line for each package: name, argument for apt-get, version.

# apt gets a copy of its marks, since it would mark each named package as manually installed. If files are all that it
# needs, it sees no repository: it would download a version that one of them has.
with_way_back() { # "apt" or "attempt", options
    awk -F '\t' '$3 != "" { printf "Package: %s\nPin: version %s\nPin-Priority: 32767\n\n", $1, $3 }' "$work/way-back" >"$work/way-back-pins"
    cat "$marks" >"$work/marks" 2>/dev/null
    mkdir -p "$work/none"
    if ! cut -f 2 "$work/way-back" | grep -q '^[^/].*='; then
        set -- "$@" -o=Dir::Etc::sourcelist=/dev/null -o="Dir::Etc::sourceparts=$work/none" -o=APT::Default-Release= \
            -o=Dir::Cache::pkgcache= -o=Dir::Cache::srcpkgcache= -o=APT::Sandbox::User=root
    fi
    set -- "$@" -o="Dir::State::extended_states=$work/marks" -o="Dir::Etc::preferences=$work/way-back-pins" \
        -o=APT::Get::allow-downgrades=true -o=APT::Get::AutomaticRemove=false --no-install-recommends install
    while IFS="$tab" read -r name word version; do
        # With files alone, apt-get refuses to begin while dependencies are unmet, as they are after a kill.
        case $word in /*) set -- "$@" "$word" "$name=$version" ;; *) set -- "$@" "$word" ;; esac
    done <"$work/way-back"
    "$@"
}
# Whether apt-get would make these changes and no others; else "obstacle" says what is in the way.
simulate_way_back() {
    if ! with_way_back apt -s -o=APT::Get::allow-remove-essential=true -o=APT::Get::allow-change-held-packages=true >"$work/simulation" 2>&1; then
        obstacle="apt-get cannot install these versions$(describe_cause "$work/simulation")"
        return 1
    fi
    obstacle=$(simulated "$work/simulation" | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { wanted[$1, $3] = 1; next }
        !(($1, $3) in wanted) { print $1, $2, $3 }' "$work/way-back" - | head -n 10 | readable | join ', ')
    [ -n "$obstacle" ] || return 0
    obstacle="apt-get would also $obstacle"
    return 1
}
install_way_back() { # the exit code of apt-get is in "code"
    export APT_LISTBUGS_FRONTEND=none # it would ask Debian's servers
    # apt-get would only configure a package that has the wanted version, though a killed update has replaced some files.
    awk -F '\t' 'FILENAME == ARGV[1] { if ($3 ~ /reinst|half-installed/) torn[$1, $2] = 1; next }
        (($1, $3) in torn) && $2 ~ /^\// { print $2 }' "$work/known" "$work/way-back" | while read -r file; do settle --unpack "$file"; done
    with_way_back attempt
    while IFS="$tab" read -r name _; do finish_repacked "$name"; done <"$work/way-back"
}

# ---- --downgrade -----------------------------------------------------------------------------------------------------

installed_version() { # package
    installed "$work/known" | awk -F '\t' -v name="$1" '$1 == name { print $2 }'
}
state_of() { # package
    case $(awk -F '\t' -v name="$1" '$1 == name { print $3 }' "$work/known") in
        hold*) echo held ;;
        *reinst* | *half-* | *unpacked) echo torn ;;
    esac
}
how_to_unhold() { # package
    echo "Run 'apt-mark unhold $1'"
}
unpacked_size() { # file
    "$dpkg-deb" --field "$1" Installed-Size
}
# The named packages may be unfinished, by their update or by a downgrade that was killed. Others need --repair.
check_other_damage() {
    awk -F '\t' "$awk_unfinished"'FILENAME == ARGV[1] { named[$1] = 1; next } unfinished() && !($1 in named)
    ' "$work/asked-plan" "$work/known" >"$work/unfinished"
    [ -s "$work/unfinished" ] && ! $repair || return 0
    damage=$(half_done "$work/unfinished" | head -n 20 | join ', ')
    note interrupted what "$damage" repaired: false
    fail 6 "dpkg has not finished other packages: $damage. Run 'dpkg --configure -a' first, or patch with --repair."
}
prepare_way_back() {
    check_other_damage
    # apt-get does not read the journal of a dpkg that was killed. Any call that may write empties it into the database.
    if has_journal && ! $dry_run; then settle --set-selections; fi
}

# Report all updates as left, by the indexes that are there.
report_pending() {
    installed "$work/known" >"$work/before"
    only_given=true limited=false
    for emptied in only names plan; do : >"$work/$emptied"; done
    if $dry_run; then link_indexes "$system_lists" "$private/lists"; fi
    stay_on_release
    has_security=$(security_known)
    read_versions
    simulate_all
    simulated "$work/all" | tee "$work/unrestricted" >"$work/possible"
    report_left
}
# Finish what a killed run may have left, and list its changes too. True if each package has the wanted version.
complete_downgrade() {
    known >"$work/known"
    ! grep -q ' triggers-[a-z]*$' "$work/known" || settle --triggers-only --pending
    grep -v -x -F -f "$work/planned" "$work/asked-plan" | while IFS="$tab" read -r name _; do finish_repacked "$name"; done
    report_changes
    awk -F '\t' 'FILENAME == ARGV[1] { listed[$1] = 1; print; next } FILENAME == ARGV[2] { version[$1] = $2; next }
        version[$1] "" != $3 "" { is_missed = 1; next } !($1 in listed) { print } END { exit is_missed }
    ' "$work/changed" "$work/after" "$work/planned" >"$work/both"
    set -- $?
    mv "$work/both" "$work/changed"
    [ "$1" -eq 0 ] && ! has_new_damage
}
fail_downgrade() {
    if locked "$work/install-errors" && [ ! -s "$work/changed" ] && [ -z "$stopped" ]; then give_up "$work/install-errors"; fi
    half=$(interrupted)
    [ -z "$half" ] || note interrupted what "$half" repaired: false known: false
    report_unfinished
    report_state false
    failed_packages "$work/install-errors"
    # No later step installs these again, since they look like packages that the administrator has removed.
    lost=$(awk -F '\t' 'FILENAME == ARGV[1] { if ($3 == "") goes[$1] = 1; next } $3 == "" && !($1 in goes) { print $1 }
    ' "$work/planned" "$work/changed" | join ' ')
    [ -z "$lost" ] || lost=" dpkg has removed packages; restore them with 'apt-get install $lost'."
    echo "$self: the saved packages could not be installed$(describe_cause "$work/install-errors").$lost" >&2
    changes <"$work/changed"
    exit "${stopped:-100}"
}

run_downgrade() {
    code=0
    : >"$work/policy"
    prepare_downgrade
    report_overwritten "$work/planned"
    if $dry_run; then report_pending; finish "$work/planned"; fi
    copy_overwritten
    report_when_stopped
    pin_downgrades
    [ ! -s "$work/way-back" ] || install_way_back
    cp "$work/errors" "$work/install-errors"
    if complete_downgrade; then is_complete=true; else is_complete=false; fi
    [ "$code" -eq 0 ] || partly="the saved packages are installed, but apt-get failed afterwards$(describe_cause "$work/errors")"
    write_configuration # the pin file may be new, and its pins would be reported as the administrator's
    report_pending
    if ! $is_complete || [ -n "$stopped" ]; then fail_downgrade; fi
    finish "$work/changed"
}
