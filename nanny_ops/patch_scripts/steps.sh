# shellcheck shell=sh disable=SC2034,SC2154
# The steps of a run, shared by the scripts of all package managers except apt; included after the common functions.
#
# A script sets "manager", "program" (which must be installed), "family" (supported systems) and "lock_words" (an extended
# regular expression for messages about a held lock) before, and "lock_files" after. It writes $work/plan and $work/left,
# provides installed, list_inventory, package_files, changed_files, perform and after, and ends with carry_out. perform lists
# packages without an upgrade in $work/unfetched: name, reason, and "failed" if the package was downloaded but could not be
# installed. A script that plans again for selected packages has their names in $work/chosen.

SYSTEMD_PAGER='cat'
export SYSTEMD_PAGER

# Only tests set these: the seconds between two checks of a lock, and the root directory.
lock_pause=${NANNY_LOCK_PAUSE:-5}
root=${NANNY_ROOT:-}

distribution=$(release ID)

begin() { # supported distributions; checks the requirements and creates a private folder
    serves "$@"
    command -v "$program" >/dev/null 2>&1 || fail 3 "$program is not installed; this script supports $family."
    for tool in awk sed grep mktemp sort comm find stat date; do
        command -v "$tool" >/dev/null 2>&1 || fail 100 "$tool is not installed, but this script needs it."
    done
    work=$(mktemp -d "/var/tmp/nanny-$manager.XXXXXXXX") || fail 100 "no temporary directory could be created in /var/tmp."
    mkdir -p "$work/cache" "$work/log" "$work/tmp" || fail 100 "/var/tmp is not writable."
    said=$work/said
    printf '%s\n' "$exclude" | sed '/^$/d' >"$work/exclude"
    printf '%s\n' "$only" | sed '/^$/d' >"$work/only"
    for list in left modified locked skipped removals plan missed unfetched chosen without along scripts; do : >"$work/$list"; done
    beside >"$work/beside-before"
    report_coverage
}

# --- locks ---------------------------------------------------------------------------------------------------------

# Print the process that holds one of $lock_files as "pid name". A lock is a PID in the file, a lock of the kernel, or an
# open file. A PID without a process is no lock.
lock_holder() {
    for lock in $lock_files; do
        [ -e "$lock" ] || continue
        pid=$(sed -n '1s/^[[:space:]]*\([0-9][0-9]*\).*/\1/p' "$lock" 2>/dev/null)
        if [ -n "$pid" ] && [ "$pid" != $$ ] && [ -d "/proc/$pid" ]; then
            echo "$pid $(cat "/proc/$pid/comm" 2>/dev/null)"
            return
        fi
        [ -n "$pid" ] || holder "$lock" | grep . && return
        [ -n "$pid" ] || opener "$lock" | grep . && return
    done
}

opener() { # file: the first process that has it open
    # shellcheck disable=SC2012 # this path holds no newline
    ls -l /proc/[0-9]*/fd 2>/dev/null | awk -v file="$(readlink -f "$1")" '/^\/proc\// { split($1, part, "/"); pid = part[3] }
        substr($0, length($0) - length(file)) == " " file { print pid; exit }' | while read -r pid; do
        echo "$pid $(cat "/proc/$pid/comm" 2>/dev/null)"
    done
}

# Wait until the locks are free; after the time limit exit with 5 and name the holder, which is not stopped.
wait_for_lock() {
    said_so=false
    while held_by=$(lock_holder) && [ -n "$held_by" ]; do
        [ "$(patience)" -gt 0 ] || blocked "$held_by" "another program has locked the package manager for more than $lock_timeout s."
        $said_so || echo "The package manager is locked by process ${held_by%% *} (${held_by#* }); waiting."
        said_so=true
        sleep "$lock_pause"
    done
}

# Run a command of the package manager; repeat it if another process took the lock in between. Its output is in $said.
unlocked() {
    while :; do
        wait_for_lock
        "$@" >"$said" 2>"$said.errors" </dev/null
        code=$?
        if [ "$code" -eq 0 ] || ! grep -q -i -E "$lock_words" "$said" "$said.errors"; then return "$code"; fi
        [ "$(patience)" -gt 0 ] || blocked "$(named_holder)" "another program has locked the package manager for more than $lock_timeout s."
        sleep "$lock_pause"
    done
}

named_holder() { # from the manager's output
    pid=$(grep -h -i -E "$lock_words" "$said" "$said.errors" | sed -n 's/.*pid[ :]*\([0-9][0-9]*\).*/\1/p' | head -n 1)
    [ -z "$pid" ] || echo "$pid $(cat "/proc/$pid/comm" 2>/dev/null)"
}

# Report an interrupted transaction and repair it with --repair. Arguments: a sentence, then the command for the repair.
cut_short() {
    what=$1
    shift
    if $repair && ! $dry_run; then
        wait_for_lock
        note changed
        "$@" </dev/null >"$work/repair" 2>&1
        code=$?
        cat "$work/repair"
        if [ "$code" -ne 0 ]; then
            note interrupted what "$what" repaired: false
            fail 6 "$what. The repair failed$(describe_cause "$work/repair" "$said" "$said.errors")."
        fi
        note interrupted what "$what" repaired: true
    else
        note interrupted what "$what" repaired: false
        # With --repair a dry run can still list the upgrades after the repair.
        $repair || fail 6 "$what. Patch with --repair to repair it first."
    fi
}

# --- lists: name, old version, new version, repository, security, size ------------------------------------------------

print_list() { # a list, one readable line each
    awk -F '\t' '{ print ($2 == "" ? "new " : ($3 == "" ? "remove " : "upgrade ")) $1 " " $2 ($2 != "" && $3 != "" ? " -> " : "") $3 ($4 != "" ? " (" $4 ")" : "") }' "$1"
}

# Print the lines of stdin whose first column matches an entry of a file, with or without its architecture; with "not",
# the other lines.
matching() { # file, "not" or nothing
    awk -F '\t' -v not="${2:-}" "$awk_matches$awk_plain_name"'FILENAME == ARGV[1] { entries[$1] = 1; next }
        { bare = plain_name($1); found = 0
          for (entry in entries) if (matches($1, entry) || matches(bare, entry)) found = 1 }
        found == (not == "")' "$1" -
}
is_excluded() { # name
    [ -s "$work/exclude" ] && [ -n "$(echo "$1" | matching "$work/exclude")" ]
}

# The difference between two lists of installed packages (name, version; sorted), as name, old, new.
differences() {
    awk -F '\t' 'FILENAME == ARGV[1] { had[$0] = 1; next } { has[$0] = 1 }
        END {
            for (pair in had) if (!(pair in has)) { split(pair, part, "\t"); gone[part[1]] = part[2] }
            for (pair in has) if (!(pair in had)) {
                split(pair, part, "\t")
                print part[1] "\t" gone[part[1]] "\t" part[2]
                delete gone[part[1]]
            }
            for (name in gone) if (gone[name] != "") print name "\t" gone[name] "\t"
        }' "$1" "$2" | sort
}

# List the available upgrades ($work/available: name, old, new, repository, security) that are not planned, also where an
# older version is, as name, old, new, why, security. The reason is that of why_left, or the selection of this run.
leave() {
    awk -F '\t' -v OFS='|' 'FILENAME == ARGV[1] { planned[$1, $3] = 1; next }
        !(($1, $3) in planned) && !(($1, "") in planned) && !seen[$1]++ { print $1, $2, $3, $5 }' "$work/plan" "$work/available" |
        while IFS='|' read -r name old new security; do
            why=$(why_left "$name")
            if [ "$why" != kept_back ]; then
                :
            elif $only_given && ! grep -q -x -F -e "$name" "$work/only"; then
                why=not_selected
            elif $security_only && [ "$security" != true ]; then
                if [ "$security" = false ]; then why=not_security; else why=security_unknown; fi
            fi
            printf '%s\t%s\t%s\t%s\t%s\n' "$name" "$old" "$new" "$why" "$security"
        done >"$work/left"
    while read -r name; do
        cut -f 1 "$work/plan" "$work/left" | grep -q -x -F -e "$name" || printf '%s\t\t\tnot_upgradable\n' "$name" >>"$work/left"
    done <"$work/only"
}

# Add $work/removals to the plan. Packages to remove are not upgraded first; excluded and held ones are not removed.
plan_removals() {
    cat "$work/exclude" "$work/locked" >"$work/staying"
    # dnf and zypper remove old kernels by rules of their own, and Arch has only one of each name.
    in_container || printf '%s\n' kernel kernel-core 'kernel-modules*' 'kernel-default*' 'kernel-uek*' \
        linux linux-lts linux-zen linux-hardened >>"$work/staying"
    matching "$work/staying" not <"$work/removals" >"$work/both" && mv "$work/both" "$work/removals"
    awk -F '\t' 'FILENAME == ARGV[1] { goes[$1] = 1; next } !($1 in goes)' "$work/removals" "$work/plan" |
        cat - "$work/removals" >"$work/both" && mv "$work/both" "$work/plan"
}

# --- after -----------------------------------------------------------------------------------------------------------

# If several kernels can be installed ($kernels is "beside"), print the newest. If a new kernel replaces the old one, the
# running one is the newest until its files are gone; a kernel of another flavour does not count as newer.
newest_kernel() {
    for folder in "$root"/lib/modules/*; do
        version=${folder##*/}
        # Modules of a removed kernel may remain, so the kernel itself must exist.
        if [ -e "$folder/vmlinuz" ] || [ -e "$root/boot/vmlinuz-$version" ] || [ -e "$root/boot/vmlinuz-${version##*-}" ]; then
            if [ "$version" = "$(uname -r)" ] && [ "$kernels" = replaced ]; then version="$version~running"; fi
            echo "$version"
        fi
    done | sort_kernels >"$work/kernels"
    sed -n 's/~running$//p' "$work/kernels" | grep . || tail -n 1 "$work/kernels"
}

# For package managers without a tool that reports required reboots: only the kernel is checked.
kernel_alone() {
    if in_container || [ -n "$(newest_kernel)" ]; then tool_says=false; fi
}

# Report whether a reboot is required. $tool_says is the result of the manager's own tool (true, false, null), and
# $work/reasons its reasons, one per line.
reboot_notes() {
    required=$tool_says
    if in_container; then
        # Ignore kernels, firmware and microcode, for which a restart of the container does not help.
        grep -v -i -E '^(kernel|linux|microcode|ucode|amd-ucode|intel-ucode)' "$work/reasons" >"$work/why"
        if [ ! -s "$work/why" ] && [ "$required" = true ]; then required=false; fi
    else
        for image in "$root"/boot/*-ucode.img; do new_microcode %Z "$image"; done >"$work/why"
        replaced_modules >>"$work/why"
        [ ! -s "$work/why" ] || required=true
        cat "$work/reasons" >>"$work/why"
        running=$(uname -r) newest=$(newest_kernel)
        if [ -n "$newest" ]; then
            note kernel running "$running" newest "$newest"
            if [ "$running" != "$newest" ]; then
                echo "the running kernel is $running, the newest installed one is $newest" >>"$work/why"
                required=true
            fi
        fi
    fi
    if grep -q -x init "$work/stale"; then
        echo 'process 1 uses files that were replaced' >>"$work/why"
        required=true
    fi
    if installed_fixes "$work/done" | unfixed_services | grep . >>"$work/why"; then required=true; fi
    note reboot required: "$required" why: "$(texts <"$work/why")"
}

# New configuration files that were saved beside changed ones: found below /etc, elsewhere taken from the output.
beside() {
    find "$root/etc" -type f \( -name '*.rpmnew' -o -name '*.rpmsave' -o -name '*.rpmorig' -o -name '*.pacnew' \
        -o -name '*.pacsave' -o -name '*.apk-new' \) 2>/dev/null | sort
}

report_conffiles() { # files with the manager's output
    {
        beside | comm -13 "$work/beside-before" -
        sed -n 's/.* \(saved\|created\|installed\) as \(\/[^ ]*\.\(rpmnew\|rpmsave\|rpmorig\|pacnew\|pacsave\)\).*/\2/p' "$@" 2>/dev/null
    } | sort -u | notes conffile path
}

# --- the run ---------------------------------------------------------------------------------------------------------

kernels=beside is_complete=true
before_install() { # originals.sh also saves packages here
    check_room "$work/plan"
}
after_install() { # and reports them here
    :
}
half_done() { # what of a transaction is left to be repaired, for managers that may leave something
    :
}
incomplete=''
missed() { # repository that could not be refreshed, why
    note not_refreshed repository "$1"
    incomplete="$incomplete${incomplete:+, }$1${2:+ ($2)}"
}
report_missed() { # file of both, separated by tabs
    [ ! -s "$1" ] || more=$(circumstances | awk '{ printf "; %s", $0 }')
    while IFS="$tab" read -r repository why; do missed "$repository" "$why$more"; done <"$1"
}

finish() { # exit code, what was not done; prints the final output
    if [ "$1" -ne 0 ]; then echo "$self: $2" >&2; fi
    if [ "$1" -eq 4 ]; then note_partial; fi
    changes <"$work/done"
    return "$1"
}

carry_out() { # arguments for perform
    report_left_for_node excluded
    ! $distribution_only || report_left_vendors
    report_node_risks "$work/plan"
    report_major_versions "$work/plan"
    report_overwritten "$work/plan"
    before_install
    $dry_run || copy_overwritten
    performed=0 stopped='' partly='' is_offline=false
    cp "$work/plan" "$work/done"
    if ! $dry_run && [ -s "$work/plan" ]; then
        installed >"$work/before" || fail 100 "the list of installed packages cannot be read."
        # If the script is stopped early, it still reports the changes so far.
        trap 'stopped=129' HUP
        trap 'stopped=130' INT
        trap 'stopped=143' TERM
        has_begun=true
        perform "$@" || performed=$?
        cat "$said"
        cat "$said.errors" >&2
        installed >"$work/after" || fail 100 "the list of installed packages cannot be read after the upgrade."
        failed_scripts "$said" "$said.errors" | cat "$work/scripts" - | awk -F '\t' '!seen[$1, $2]++' >"$work/both" &&
            mv "$work/both" "$work/scripts"
        compare
        remains=$(half_done)
        [ -z "$remains" ] || note interrupted what "$remains" repaired: false
        if [ -z "$stopped$remains" ] && download_was_cut_off; then is_offline=true && note no_network; fi
    fi
    notes_left <"$work/left"
    tool_says=null
    : >"$work/reasons"
    mv "$said" "$work/performed" 2>/dev/null
    mv "$said.errors" "$work/performed.errors" 2>/dev/null
    [ ! -s "$work/scripts" ] || also "$(awk -F '\t' -v ORS='; ' '{ print "the " $2 " of " $1 " failed" ($3 == "" ? "" : " (" $3 ")") }' "$work/scripts" | sed 's/; $//')"
    for how in fetched installed; do
        some=$(awk -F '\t' -v ORS='; ' -v how="$how" '($3 == "failed") == (how == "installed") { print $1 " (" $2 ")" }' "$work/unfetched")
        [ -z "$some" ] || also "not $how: ${some%; }"
    done
    dropped=$(unplanned)
    [ -z "$dropped" ] || also "selected, but left out by $program: ${dropped% }"
    [ -z "$incomplete" ] || also "not refreshed, so their updates are unknown: $incomplete"
    may_restart=false
    if [ -z "$stopped" ] && ! $is_offline && { [ "$performed" -eq 0 ] || went_on; }; then may_restart=true; fi
    after
    report_services "$may_restart" reboot_notes
    [ -z "$not_back" ] || also "$not_back"
    after_install
    report_inventory "$manager" "${native:-$(uname -m)}"
    print_list "$work/done"
    if [ -n "$stopped" ]; then
        finish "$stopped" "the script was stopped by a signal."
    elif { [ -s "$work/unfetched" ] || [ -n "$dropped" ]; } && [ ! -s "$work/done" ]; then
        finish 100 "nothing was upgraded; $partly."
    elif [ "$performed" -ne 0 ] && ! went_on; then
        finish 100 "$program ended with exit code $performed$(describe_cause "$work/performed" "$work/performed.errors")."
    elif [ -n "$partly" ]; then
        finish 4 "done, but $partly"
    else
        [ -s "$work/done" ] || no_changes
        finish 0 ''
    fi
}

# Print the updates that the full plan has and the task selects, but that the plan for their names lacks.
unplanned() {
    $only_given || $security_only || return 0
    awk -F '\t' -v ORS=' ' 'FILENAME == ARGV[1] { planned[$1] = 1; next } !($1 in planned) { print $1 }' "$work/plan" "$work/chosen"
}
# Whether nothing was installed, because the packages could not be fetched for lack of a network.
download_was_cut_off() {
    [ ! -s "$work/done" ] && [ ! -s "$work/scripts" ] || return 1
    { cut -f 2 "$work/unfetched" && cause "$said" "$said.errors"; } | names_outage
}
also() { # what was not done as planned
    partly="$partly${partly:+; }$1"
}
# Some managers exit with an error if the script of a single package fails. Return whether that is the only cause.
went_on() {
    $is_complete && [ -s "$work/done" ] && [ -s "$work/scripts" ] && ! cause "$work/performed" "$work/performed.errors" | sed 's/; /\n/g' |
        grep -q -v -E 'script(let)? failed|exited with error|failed to execute correctly|^[0-9]+ errors?$|^[0-9.]+ [A-Za-z]+ in [0-9]+ packages$'
}

# Compare the installed packages before and after the run; report planned packages that were not upgraded.
compare() {
    differences "$work/before" "$work/after" | awk -F '\t' '
        FILENAME == ARGV[1] { rest[$1] = $4 "\t" $5 "\t" $6; next } { print $0 "\t" rest[$1] }' "$work/plan" - >"$work/done"
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { did[$1 FS $3] = 1; next } FILENAME == ARGV[2] { why[$1] = $3 == "" ? "not_fetched" : $3; next }
        !(($1 FS $3) in did) { print $1, $2, $3, ($1 in why ? why[$1] : "not_upgradable"), $5 }
    ' "$work/done" "$work/unfetched" "$work/plan" >"$work/undone"
    cat "$work/undone" >>"$work/left"
    undone=$(awk -F '\t' -v ORS=' ' '$4 == "not_upgradable" { print $1 }' "$work/undone")
    [ -z "$undone" ] || also "not upgraded as planned: ${undone% }"
    report_conffiles "$said" "$said.errors"
}
