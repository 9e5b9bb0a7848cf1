# shellcheck shell=sh disable=SC2016
# Print a guest's updaters with their versions; none of them is run. With the argument "all", also print what an updater
# may damage: the packages, and the entries of the folders in /opt. Each row has fields that tabs separate.
# own_program.sh of the health check comes before this text.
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
    row update "$unfit" "$(head -c 4096 "$update" | tr -d '\0' | grep -v '^[[:space:]]*#' | grep -E '(ct|addon)/.*[.]sh')"
    find "$root/opt/" -maxdepth 1 -type f -name '*_version.txt' -size -2 2>/dev/null | head -n 64 | list_versions
    find "$root/root/" -maxdepth 1 -type f -name '.*' -size -2 2>/dev/null | head -n 128 | list_versions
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
    # A program that it leaves running would keep a pipe open.
    said=$({ timeout -k 2 30 "$2" </dev/null 2>/dev/null; printf '\n%s\n' $?; } | timeout 35 awk '
        NR <= 2 { lines[NR] = substr($0, 1, 200) } { last = $0 } END { print last + 0; print lines[1]; if (NR > 2) print lines[2] }')
    row told "$1" "$2" "$(echo "$said" | sed -n 1p)" "$(echo "$said" | sed -n 2p)" "$(echo "$said" | sed -n 3p)"
}

list_own() {
    for file in "$folder"/*; do
        case $file in *.version | *.version.sh) continue ;; esac
        if is_copy "$file" || ! is_program "$file"; then continue; fi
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
