# shellcheck shell=sh disable=SC2034,SC2154
# Functions that all patch scripts share. A script includes this file by a line ". ...common.sh"; before the script is sent,
# the line is replaced by this text, so that a script is one file with one checksum. POSIX sh: dash, busybox ash and bash.
#
# The next line declares to the privileged helper that --dry-run changes nothing.
# nanny-ops: dry-run
#
# A script sets "self" (its file name) and "name_pattern" (a basic regular expression for one package name) before.
set -u
PATH=${PATH:-/usr/sbin:/usr/bin}:/usr/sbin:/sbin:/usr/bin:/bin
LC_ALL=C
export PATH LC_ALL
unset LANGUAGE
umask 022

work=
tidy() {
    [ -z "$work" ] || rm -rf -- "$work"
}
trap tidy EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

tab=$(printf '\t')
# Root directory for /proc and installed files; only tests set it.
root=${NANNY_ROOT:-}

# awk: a text as JSON.
awk_text='function text(value,    i, c, out) {
    out = ""
    for (i = 1; i <= length(value); i++) {
        c = substr(value, i, 1)
        if (c == "\"" || c == "\\") out = out "\\" c
        else if (c < " ") out = out " "
        else out = out c
    }
    return "\"" out "\""
}
'

# Print a note for each line of tab-separated values. Arguments: the kind, then the name of each column; a name that ends
# in ":" is that of a flag, which is true, false or else null.
notes() {
    kind=$1
    shift
    awk -F '\t' -v kind="$kind" -v keys="$*" "$awk_text"'BEGIN { count = split(keys, key, " ") }
    {
        printf "nanny-note {\"kind\":%s", text(kind)
        for (i = 1; i <= count; i++) {
            name = key[i]
            value = !sub(/:$/, "", name) ? text(substr($i, 1, 2000)) : $i ~ /^(true|false)$/ ? $i : "null"
            printf ",%s:%s", text(name), value
        }
        print "}"
    }'
}

# Print a note for each update that is not installed. Input: name, old version, new version, why, security.
notes_left() {
    notes left name old_version version why security:
}
# Print a warning that a plan or a report shows; the codes are those of Caution in protocol/patch_report.py.
caution() { # code, what it is about in a few words, package or nothing, sentences
    note warning code "$1" subject "$2" package "$3" text "$4"
}
cautions() { # code; the other three are on each line of stdin, separated by tabs
    sed "s/^/$1$tab/" | notes warning code subject package text
}
# Print that the plan is empty, without hiding the updates in $work/left.
no_changes() {
    awk -F '\t' '$3 != "" { all++; fixes += $5 == "true" }
        END { print all ? "No package changes. Updates left: " all ", security updates among them: " fixes "." : "Nothing to upgrade." }' "$work/left"
}

# awk: whether a name matches an exclusion, in which * stands for any text and ? for one character.
awk_matches='function matches(name, pattern) {
    if (pattern !~ /[*?]/ || pattern ~ /[^A-Za-z0-9_.+:@*?=-]/) return name "" == pattern ""
    gsub(/[.+]/, "[&]", pattern); gsub(/[*]+/, ".*", pattern); gsub(/[?]/, ".", pattern)
    return name ~ ("^" pattern "$")
}
'

# Print a note. Arguments: the kind, then keys and values in turn; if a key ends in ":", its value is JSON.
note() {
    line="\"kind\":\"$1\""
    shift
    while [ $# -gt 1 ]; do
        case $1 in
            *:) line="$line,\"${1%:}\":$2" ;;
            *)
                if is_plain "$2"; then
                    line="$line,\"$1\":\"$2\""
                else
                    line="$line,\"$1\":$(printf '%s' "$2" | tr '\n\t' '; ' | awk "$awk_text"'{ print text(substr($0, 1, 2000)) }')"
                fi ;;
        esac
        case $line in *:) line="$line\"\"" ;; esac # awk prints nothing for empty input
        shift 2
    done
    printf 'nanny-note {%s}\n' "$line"
}
# Whether a text needs neither escaping nor cutting, and so no program to be started for it.
is_plain() { # text
    case $1 in *[!A-Za-z0-9\ _.,:/\(\)\#+-]*) return 1 ;; esac
    [ "${#1}" -le 2000 ]
}

# Convert lines to a JSON list of strings.
texts() {
    awk "$awk_text"'BEGIN { printf "[" } { printf "%s%s", comma, text(substr($0, 1, 250)); comma = "," } END { print "]" }'
}

# The list of changes, the last line of stdout. Input: name, old version, new version, repository, security (true, false
# or nothing), bytes to download (a number or nothing); separated by tabs. Without an old version it is an installation,
# without a new one a removal.
changes() {
    awk -F '\t' "$awk_text"'BEGIN { printf "[" }
    {
        action = $2 == "" ? "install" : ($3 == "" ? "remove" : "upgrade")
        printf "%s{\"name\":%s,\"version\":%s,\"old_version\":%s,\"action\":\"%s\"", comma, text($1), text($3), text($2), action
        printf ",\"repository\":%s,\"security\":%s", text(substr($4, 1, 250)), ($5 ~ /^(true|false)$/ ? $5 : "null")
        printf ",\"size\":%s}", ($6 ~ /^[0-9]+$/ ? $6 : "null")
        comma = ","
    }
    END { print "]" }'
}

digest() { # the SHA-256 of stdin
    sum=$(sha256sum) && echo "${sum%% *}"
}

fail() { # exit code, message
    echo "$self: $2" >&2
    case $1 in
        4) note ended how partial ;;
        5) note ended how blocked ;;
        6) note ended how quarantined ;;
        8) note ended how untested ;;
    esac
    echo '[]'
    exit "$1"
}

names() { # option, value: one valid package name a line
    list=$(printf '%s\n' "$2" | tr ',' '\n' | tr ' ' '\n' | sed '/^$/d')
    [ -n "$list" ] || fail 2 "$1 contains no package name."
    valid=$name_pattern
    # A hold of the whole fleet may name the packages of any other system.
    [ "$1" != --exclude ] || valid='[A-Za-z0-9_*?][A-Za-z0-9_.+:@*?-]*'
    wrong=$(printf '%s\n' "$list" | grep -v -x -e "$valid")
    [ -z "$wrong" ] || fail 2 "$1: '$(printf '%s' "$wrong" | head -n 1)' is not a package name."
    printf '%s\n' "$list"
}

# The options. "exclude" and "only" hold one name per line; those of "exclude" may be patterns.
dry_run=false exclude='' only='' only_given=false security_only=false
dist_upgrade=false autoremove=false conffiles=keep lock_timeout=300 repair=false
restart_services=false restart_except='' restart_also='' reboot_rule=never known_inventory='' node_limits=''
# These need a script that sets "can_limit" or "can_rate"; their lists are separated by commas.
limited=false versions='' untested='' if_gone=skip if_untested=skip fixes=''

distribution_only=false
further_option() { # option, value; false if this script does not have it
    case $1:${can_limit:-false}:${can_rate:-false} in
        --inventory:*) known_inventory=${2:-none} ;;
        --restart-except:*) restart_except="$restart_except $(printf '%s' "$2" | tr ',' ' ')" ;;
        --distribution-only:*) ${can_leave_vendors:-false} && distribution_only=true ;;
        --node:*) node_limits="$node_limits,$2" ;;
        --restart-also:*) restart_also="$restart_also,$2" ;;
        --reboot:*)
            case $2 in never | if-required | always) reboot_rule=$2 ;; *) fail 2 "$1 must be never, if-required or always." ;; esac ;;
        --versions:true:*) limited=true versions="$versions,$2" ;;
        --untested:true:*) untested="$untested,$2" ;;
        --if-gone:true:* | --if-untested:true:*)
            case $2 in skip | halt | install) ;; *) fail 2 "$1 must be skip, halt or install." ;; esac
            if [ "$1" = --if-gone ]; then if_gone=$2; else if_untested=$2; fi ;;
        --fixes:*:true) fixes="$fixes,$2" ;;
        *) return 1 ;;
    esac
}

saving_option() { # downgrade.sh has some
    false
}

options() { # the script's own arguments
    use_proxy # before --verbose takes effect: a proxy's URL may contain a password
    while [ $# -gt 0 ]; do
        case $1 in
            --*=*) option=${1%%=*} value=${1#*=} ;;
            --exclude | --only | --conffiles | --lock-timeout | --restart-except | --restart-also | --reboot | --versions | --untested | --if-gone | --if-untested | --fixes)
                [ $# -gt 1 ] || fail 2 "$1 requires a value."
                option=$1 value=$2 && shift ;;
            *) option=$1 value='' ;;
        esac
        case $option in
            --exclude | --only)
                found=$(names "$option" "$value") || { # it printed the reason, but its list went into the variable
                    echo '[]'
                    exit 2
                } ;;
        esac
        case $option in
            --exclude) exclude="$exclude
$found" ;;
            --only) only_given=true only="$only
$found" ;;
            --conffiles)
                case $value in keep | hold-back) conffiles=$value ;; *) fail 2 "--conffiles must be keep or hold-back." ;; esac ;;
            --lock-timeout)
                case $value in '' | *[!0-9]* | ??????*) fail 2 "--lock-timeout must be a number of seconds." ;; esac
                lock_timeout=$value ;;
            *)
                case $1 in
                    --dry-run) dry_run=true ;;
                    --security-only) security_only=true ;;
                    --dist-upgrade) dist_upgrade=true ;;
                    --autoremove) autoremove=true ;;
                    --repair) repair=true ;;
                    --restart-services) restart_services=true ;;
                    --verbose | -v) set -x ;;
                    *) further_option "$option" "$value" || saving_option "$1" || fail 2 "unknown option '$1'; the options are --dry-run, --exclude, --only, --security-only, --dist-upgrade, --autoremove, --conffiles, --lock-timeout, --repair, --restart-services, --restart-except and --verbose." ;;
                esac ;;
        esac
        shift
    done
    began=$(date +%s)
    report_system
    report_docker
    report_updaters
    report_profile before false
}

release() { # key of os-release
    file=$root/etc/os-release
    [ -e "$file" ] || file=$root/usr/lib/os-release
    [ -r "$file" ] || return 0
    while IFS= read -r entry || [ -n "$entry" ]; do
        case $entry in "$1="*) unquoted "${entry#*=}" && return ;; esac
    done <"$file"
}
unquoted() { # text
    case $1 in
        *[\"\']*) unquoted "${1%%[\"\']*}${1#*[\"\']}" ;;
        *) printf '%s\n' "$1" ;;
    esac
}

# Exit, because this script does not support this system; "family" names the supported ones.
wrong_system() {
    fail 3 "this system is '$(release ID | grep . || echo unknown)' $(release VERSION_ID); this script supports $family."
}

# Print the kind of a system that may look like an ordinary distribution, but that its package manager does not keep
# current; else nothing. The agent also runs this function by itself before a snapshot, so it uses no other one.
appliance() {
    if [ -e "$root/usr/local/bin/pkg_mgmt_disabled" ] || [ -d "$root/usr/lib/python3/dist-packages/middlewared" ]; then
        echo truenas
    elif [ -e "$root/opt/vyatta/etc/version" ]; then
        echo vyos
    elif [ -d "$root/opt/umbreld" ]; then
        echo umbrel
    elif [ -e "$root/run/ostree-booted" ]; then
        echo rpm-ostree
    elif command -v transactional-update >/dev/null 2>&1 && [ "$(stat -f -c %T "$root/" 2>/dev/null)" = btrfs ] && ! [ -w "$root/usr" ]; then
        echo transactional-update
    elif [ -r "$root/etc/os-release" ]; then # the ostype of a container is only what somebody has chosen
        sed -n -E "s/^ID=[\"']?(openwrt|nixos|gentoo)[\"']?\$/\\1/p" "$root/etc/os-release"
    fi
}

serves() { # values of os-release's ID and ID_LIKE, of which one must match
    own_updater=$(appliance)
    if [ -n "$own_updater" ]; then
        note appliance name "$own_updater"
        fail 3 "this system is '$(release ID)' $(release VERSION_ID); this script leaves it alone, since it has its own updater ($own_updater)."
    fi
    alike=" $(release ID) $(release ID_LIKE) "
    for word in "$@"; do
        case $alike in *" $word "*) return ;; esac
    done
    wrong_system
}

# Report the system from os-release, from which the control plane knows the end of support.
report_system() {
    [ -z "$(release ID)" ] ||
        note system id "$(release ID)" version "$(release VERSION_ID)" name "$(release PRETTY_NAME)" support_end "$(release SUPPORT_END)"
}

# Tell the agent that a Docker engine runs here; without this note it does not look for containers.
report_docker() {
    if [ -e "$root/run/docker.pid" ] || [ -x "$root/snap/bin/docker" ]; then
        note docker
    fi
}

# Likewise for the updaters of applications.
report_updaters() {
    if [ -e "$root/usr/bin/update" ] || [ -d "$root/etc/nanny-ops/update.d" ]; then
        note updaters
    fi
}

# Print the remaining seconds to wait for locks.
patience() {
    left=$((began + lock_timeout - $(date +%s)))
    [ "$left" -gt 0 ] || left=0
    [ "$left" -le "$lock_timeout" ] || left=$lock_timeout # the clock was set back
    echo "$left"
}

# Print the process that holds a lock on one of these files as "pid name", or nothing. The kernel lists the locks of this
# PID namespace. It identifies files by inode, which may exist on several file systems, so the process must also have the
# file open, if that can be checked.
holder() {
    for file in "$@"; do
        inode=$(stat -c %i "$file" 2>/dev/null) || continue
        file=$(readlink -f "$file")
        found=$(awk -v inode="$inode" '$2 != "->" && $6 ~ (":" inode "$") && $5 > 0 { print $5 }' "$root/proc/locks" 2>/dev/null |
            while read -r pid; do
                ! may_hold "$pid" "$file" || { echo "$pid $(cat "$root/proc/$pid/comm" 2>/dev/null)" && break; }
            done)
        [ -z "$found" ] || { echo "$found" && return; }
    done
}
may_hold() { # pid, file: whether the process has it open, or cannot be inspected
    [ -r "$root/proc/$1/fd" ] || return 0
    for link in "$root/proc/$1/fd"/*; do
        [ "$(readlink "$link")" != "$2" ] || return 0
    done
    return 1
}

# Exit, because another process holds a lock. Arguments: "pid name" from holder, and a sentence.
blocked() {
    who=${1#* }
    ! ${has_begun:-false} || note changed
    [ -z "$1" ] || note lock pid: "${1%% *}" name "$who"
    fail 5 "$2${1:+ It is held by process ${1%% *} ($who).}"
}

# Containers, which share the kernel of their host, have a PID namespace other than the initial one.
in_container() {
    space=$(readlink "$root/proc/self/ns/pid" 2>/dev/null)
    case $space in '' | 'pid:[4026531836]') [ -n "${container:-}" ] || [ -e "$root/run/systemd/container" ] ;; esac
}

# Print a reason for a reboot if a file of a microcode package is newer than the boot: the kernel loads microcode only
# then, and the packages ask for no reboot.
new_microcode() { # format of stat for the time of installation, file
    booted=$(sed -n 's/^btime //p' "$root/proc/stat" 2>/dev/null)
    if [ -e "$2" ] && [ -n "$booted" ] && [ "$(stat -c "$1" "$2")" -gt "$booted" ]; then
        basename "${2%.*} was installed after the last boot"
    fi
}
