# shellcheck shell=sh disable=SC2034,SC2154
# The pins of dnf, zypper and apk. A record has them, and the package manager's own settings are written from it.
#
# A pin is "NAME VERSION", or "NAME =VERSION" for a package that a hold keeps at that version. A script provides:
#   installed_versions  print name and version of each installed package, separated by a tab; false if there is none
#   package_sources     as save.sh describes it
#   is_older            whether the first version is older than the second; the exit code 2 means that this is unknown
#   newer_versions      print "NAME VERSION" for the offered versions of some packages
#   refresh_indexes     fetch the package indexes, if newer_versions reads them
#   apply_pins          make the package manager obey the pins on stdin, and no others of ours
#   obeyed_pins         print those of the pins on stdin that its settings have
#
# The record is also a script that removes all pins, by "removal", for a system that nanny-ops no longer manages.
pin_record=${root:-}/var/lib/nanny-ops-pins

read_pins() {
    [ ! -e "$pin_record" ] || awk '$1 $2 == "#pin" { print $3, $4 }' "$pin_record"
}
hold_patterns() {
    if [ -n "${new_holds+set}" ]; then printf '%s' "$new_holds"; return; fi
    [ ! -e "$pin_record" ] || awk '$1 $2 == "#hold" { print $3 }' "$pin_record"
}
# Print "NAME =VERSION PATTERN" for the installed packages that a hold names.
held_packages() {
    hold_patterns >"$work/hold-patterns" && installed_versions >"$work/pin-versions" || return
    awk 'FILENAME == ARGV[1] { text = $1; gsub(/[.+]/, "[&]", text); gsub(/[*]/, ".*", text); gsub(/[?]/, ".", text); expression[$1] = "^" text "$"; next }
        { for (pattern in expression) if ($1 ~ expression[pattern]) print $1, "=" $2, pattern }' "$work/hold-patterns" "$work/pin-versions"
}

# Write the pins on stdin and those of the holds, without the versions that are installed or outdated by now.
write_pins() (
    on_hold=$(held_packages) || exit
    pins=$(sort -u | while read -r name version; do
        [ -n "$version" ] || continue
        is_due=$pins_absent
        # shellcheck disable=SC2013 # rpm may have several kernels
        for present in $(awk -v name="$name" '$1 == name { print $2 }' "$work/pin-versions"); do
            is_older "$present" "$version"
            case $? in 0) is_due=true ;; 1) is_due=false && break ;; *) exit 1 ;; esac
        done
        ! $is_due || echo "$name $version"
    done) || exit
    { printf '%s\n' "$pins" && printf '%s\n' "$on_hold" | cut -d ' ' -f 1,2; } | awk NF | sort -u | apply_pins || exit
    content=$(printf '%s\n' "$pins" | sed '/./!d; s/^/# pin /' && sed '/./!d; s/^/# hold /' "$work/hold-patterns")
    [ -n "$content" ] || { rm -f "$pin_record"; exit; }
    content=$(printf '%s\n' "# The pins of nanny-ops. To remove them all, run: sh $pin_record" "$content" "$removal && rm $pin_record")
    [ "$content" = "$(cat "$pin_record" 2>/dev/null)" ] || replace_file "$pin_record" "$content"
)
replace_file() { # file, content; the file keeps its mode, and a link stays one
    [ ! -L "$1" ] || set -- "$(readlink -f "$1")" "$2"
    mkdir -p "${1%/*}" && { [ ! -e "$1" ] || cp -p "$1" "$1~nanny"; } && printf '%s\n' "$2" >"$1~nanny" &&
        sync "$1~nanny" && mv "$1~nanny" "$1" && return
    rm -f "$1~nanny"
    return 1
}

# Add the offered versions to $work/pin-offered. A list that ends before the faulty version is incomplete, whatever the
# exit code: a repository was skipped, or a rollback has restored older indexes. Then set "unlisted", and return false.
list_between() {
    # shellcheck disable=SC2046 # names hold no blanks
    newer_versions $(cut -d ' ' -f 1 "$work/pin-added" | sort -u) >>"$work/pin-offered"
    unlisted=$(awk 'FILENAME == ARGV[1] { has[$0] = 1; next } !($0 in has)' "$work/pin-offered" "$work/pin-added" | while read -r name faulty; do
        # shellcheck disable=SC2013 # versions hold no blanks
        for version in $(awk -v name="$name" '$1 == name { print $2 }' "$work/pin-offered"); do is_older "$faulty" "$version" && continue 2; done
        echo "$name"
    done | head -n 10 | paste -s -d , - | sed 's/,/, /g')
    [ -z "$unlisted" ]
}
set_version_pins() { # the arguments of set_pins that name versions
    installed_versions >"$work/pin-versions" && package_sources >"$work/pin-sources" && read_pins >"$work/pinned" || return
    # Each request also stands for the installed packages of the same source and version.
    printf '%s\n' "$@" | awk -F '[\t=]' 'FILENAME == ARGV[1] { version[$1] = $2; next }
        FILENAME == ARGV[2] { kin[$1] = $2 " " version[$1]; members[kin[$1]] = members[kin[$1]] " " $1; next }
        $1 == "keep" || $1 == "add" { for (i = split($2 in kin ? members[kin[$2]] : $2, member, " "); i > 0; i--) print $1, member[i], $3, $2 in kin }
    ' "$work/pin-versions" "$work/pin-sources" - | sort -u >"$work/pin-requests"
    awk '$1 == "add" && $4 { print $2, $3 }' "$work/pin-requests" >"$work/pin-added"
    : >"$work/pin-offered"
    [ ! -s "$work/pin-added" ] || list_between || { refresh_indexes >/dev/null 2>&1 </dev/null; list_between; } ||
        pin_warning "The versions of $unlisted cannot be listed, so only the faulty version is pinned. \
The system's own updates may install an earlier version with the same fault."
    while read -r kind name newest _; do
        { cat "$work/pinned" && if [ "$kind" = add ]; then cat "$work/pin-added" "$work/pin-offered"; fi; } | awk -v name="$name" '$1 == name && !seen[$2]++ { print $2 }' |
            while read -r version; do
                [ "$version" = "$newest" ] || is_older "$version" "$newest"
                case $? in 0) echo "$name $version" ;; 1) ;; *) exit 1 ;; esac
            done || return
    done <"$work/pin-requests" >"$work/pin-chosen"
    write_pins <"$work/pin-chosen"
}
# Configuration management may have rewritten the settings since.
effective_pins() {
    read_pins | obeyed_pins
}
effective_holds() ( # each pattern with "pinned" or "unpinned"
    on_hold=$(held_packages) || exit
    printf '%s\n' "$on_hold" | cut -d ' ' -f 1,2 | obeyed_pins >"$work/pin-obeyed"
    printf '%s\n' "$on_hold" | awk 'FILENAME == ARGV[1] { obeyed[$1] = 1; next } FILENAME == ARGV[2] { if (NF && !($1 in obeyed)) loose[$3] = 1; next }
        NF { print $1, ($1 in loose ? "unpinned" : "pinned") }' "$work/pin-obeyed" - "$work/hold-patterns"
)

# --- for patch scripts only

# A patch ignores the pins, since its control plane decides. Ansible's role has none, and sets this variable.
obeys_pins() {
    [ -n "${NANNY_KEEP_DOWNGRADES:-}" ]
}
rewrite_pins() { # stdin has further pins
    if { cat && read_pins; } >"$work/pin-chosen" && write_pins <"$work/pin-chosen"; then return; fi
    pin_warning "The pins could not be written, so the system's own updates may install a harmful update."
}
# Only a pin of a version that is newer than the installed one is kept, so this runs after the downgrade.
pin_downgrades() {
    awk -F = '$2 != "" { print $1, $2 }' "$work/requested" | rewrite_pins
}
report_pins() {
    if $dry_run; then :; elif [ -n "$downgrades" ]; then pin_downgrades; elif [ -e "$pin_record" ]; then rewrite_pins </dev/null; fi
    [ -e "$pin_record" ] || return 0
    note pin_file
    effective_pins | tr ' ' '\t' | notes pinned name version
    effective_holds | tr ' ' '\t' | notes hold pattern state
}
