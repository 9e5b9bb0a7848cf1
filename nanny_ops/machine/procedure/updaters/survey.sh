# shellcheck shell=sh disable=SC2016
# Print a guest's updaters with their versions; none of them is run. With the argument "all", also print what an updater
# may damage: the packages, and the entries of the folders in /opt. Each row has fields that tabs separate.
# own_program.sh of the health check and login.sh come before this text.
root=${NANNY_ROOT:-}
cd / || exit
folder=$root/etc/nanny-ops/update.d
until=$(($(date +%s) + 120))
export HOME="$root/root"

row() {
    line=$1
    shift
    for value in "$@"; do line=$(printf '%s\t%s' "$line" "$(printf '%.500s' "$value" | tr '\t\r\n' '   ')"); done
    printf '%s\n' "$line"
}

list_community() {
    update=$root/usr/bin/update
    [ -f "$update" ] || return 0
    unfit=$(why_unfit "$update")
    command -v bash >/dev/null || unfit='it needs bash, which the guest lacks'
    ! command -v pveversion >/dev/null || unfit='the guest has Proxmox VE, where it would create a container'
    printf 'update\t%s' "$unfit"
    # Only the lines that may be part of an address leave the guest, each as a field.
    head -c 16384 "$update" | LC_ALL=C tr '\t\r' ' \n' | LC_ALL=C tr -c -d '\n -~' |
        sed -E 's/(^| )#.*//; s/(TOKEN|PASS|SECRET|KEY)[A-Z_]*=[^ ]*//g' | awk '/=|[.]sh/ { printf "\t%.500s", $0 }'
    echo
    find "$root/opt/" -maxdepth 1 -type f -name '*_version.txt' -size -2 2>/dev/null | head -n 64 | list_versions
    find "$root/root/" -maxdepth 1 -type f -name '.*' ! -name '*.pending' -size -2 2>/dev/null | head -n 128 | list_versions
    for marker in "$root/root"/.*.pending; do
        [ ! -f "$marker" ] || row unfinished "$(basename "$marker" .pending)"
    done
}

list_versions() { # the files are on stdin; only one that has a single word with a digit leaves the guest
    while IFS= read -r file; do
        awk -v name="${file##*/}" '{ sub(/\r$/, ""); count += NF; if (NF) word = $1 }
            END { if (count == 1 && word ~ /[0-9]/ && name !~ /\t/) printf "version\t%s\t%s\n", name, word }' "$file"
    done
}

ask_version() { # file of an updater, its program for the version
    unfit=$(why_unfit "$2")
    [ "$(date +%s)" -lt "$until" ] || unfit='the programs for versions have 2 minutes in all'
    if [ -n "$unfit" ]; then
        row told "$1" "$2" '' "$unfit" ''
        return
    fi
    login=${login-$(login_variables)}
    # Not a pipe, which a program that it leaves running would keep open.
    if ! said=$(mktemp -d); then
        row told "$1" "$2" '' 'no temporary folder can be made for its output'
        return
    fi
    (use_login "$login" && exec timeout -k 2 30 "$2") </dev/null >"$said/output" 2>"$said/errors"
    code=$?
    # Some programs, such as nginx and java, print their version on stderr.
    if [ "$code" = 0 ] && [ ! -s "$said/output" ]; then mv "$said/errors" "$said/output"; fi
    printf '%s' "$(row told "$1" "$2" "$code")"
    head -c 8192 "$said/output" | tr -d '\0' | tr '\t' ' ' |
        awk '{ sub(/\r$/, ""); gsub(/\033\[[0-9;]*[A-Za-z]/, ""); gsub(/\r/, "\t"); printf "\t%s", $0 }'
    echo
    rm -rf "$said"
}

is_updater() { # file; one that lacks both "#!" and the executable bit is known by its name
    if is_program "$1"; then return 0; fi
    case ${1##*/} in *.* | [Rr][Ee][Aa][Dd][Mm][Ee]* | LICEN[CS]E | TODO) [ -e "$1.version" ] ;; *) [ -f "$1" ] ;; esac
}

starts_update() { # file
    [ "$(readlink -f "$1")" = "$(readlink -f "$root/usr/bin/update")" ] ||
        grep -q -s -E '^([^#]*/usr/bin/|[[:space:]]*(exec )?)update([[:space:]";]|$)' "$1"
}

list_own() {
    for file in "$folder"/*; do
        case $file in *.version | *.version.sh) continue ;; esac
        if is_copy "$file" || ! is_updater "$file"; then continue; fi
        if starts_update "$file"; then row adopted; fi
        row own "$file" "$(why_unfit "$file")"
        for teller in "$file.version" "${file%.sh}.version" "${file%.sh}.version.sh"; do
            if [ -e "$teller" ] || [ -L "$teller" ]; then
                ask_version "$file" "$teller"
                break
            fi
        done
    done
}

list_packages() {
    if command -v dpkg-query >/dev/null; then
        dpkg-query -W -f='package\t${Package}\t${Version}\t${db:Status-Status}\n' || exit
    elif [ -r "$root/lib/apk/db/installed" ]; then
        awk '/^P:/ { name = substr($0, 3) } /^V:/ { printf "package\t%s\t%s\tinstalled\n", name, substr($0, 3) }' "$root/lib/apk/db/installed"
    elif command -v rpm >/dev/null; then
        rpm -qa --qf 'package\t%{NAME}\t%{VERSION}-%{RELEASE}\tinstalled\n' | sort || exit
    fi
}

list_entries() {
    for application in "$root/opt"/*/; do
        for entry in "$application"*; do
            if [ -d "$entry" ]; then echo "${entry#"$root"}/"; elif [ -e "$entry" ]; then echo "${entry#"$root"}"; fi
        done | head -n 200
    done | head -n 1000 | awk '{ print "entry\t" $0 }'
}

list_community
list_own
if [ "${1:-}" = all ]; then
    list_packages
    list_entries
fi
echo end
