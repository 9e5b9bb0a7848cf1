# shellcheck shell=sh disable=SC2086,SC2046
# Print what ties packages to some services: a row has a reason and a package, or "program" and what a service runs.
# Arguments: the time of the patch, then named=PATH, logged=PATH, unit=NAME and neighbour=NAME, the most telling first.
# Follows file_owners.sh.
export LC_ALL=C
since=$1
shift
as() { awk -v why="$1" '$0 != "" && !seen[$0]++ && ++count <= 100 { print why, $0 }'; }
# A file that the update has removed has no owner any more, but its folder has.
with_folders() { while read -r path; do echo "$path"; [ -e "$path" ] || dirname "$path" | grep -E '^(/[^/]+){3}'; done; }
# The paths that were written or removed since the patch began; a new link counts for the file that it leads to.
changed() {
    paths=$(grep -E '^/[A-Za-z0-9_./+@-]+$' | with_folders)
    [ -z "$paths" ] || { stat -c '%Z %n' $paths; stat -L -c '%Z %n' $paths; } | awk -v since="$since" '$1 >= since && !seen[$2]++ { print $2 }' |
        head -n 100 | while read -r path; do echo "$path"; readlink -f "$path"; done
}
own_files() { # unit
    definition_of "$1" | grep -oE '/[^ ;=]+' |
        grep -vE '/(python[0-9.]*|perl|php[0-9.]*|java|node|ruby|sh|bash|env|busybox)$' | with_folders
}
configuration() { # unit
    set -- "${1#user@*/}"
    stem=$(echo "${1#supervisor:}" | sed 's/[^A-Za-z].*//')
    [ -n "$stem" ] || return 0
    files=$(find "/etc/$stem/" "/etc/${stem}2/" "/etc/$stem.conf" "/etc/default/$stem" "/etc/conf.d/$stem" "/etc/${1%%[:.]*}/" ! -type d | head -n 1000)
    read_files=$(echo "$files" | grep -v -- -available/)
    # Apache's configuration names /usr/share, of which nearly each package is an owner.
    { echo "$read_files"; [ -z "$read_files" ] || sed 's/[#;].*//' $read_files | grep -oE '/(usr|opt|srv|etc|var/www)/[A-Za-z0-9_./+-]+'; } |
        sed 's|/$||' | grep -vE '^/usr/([^/]+|share/doc)$' | sort -u | head -n 1000 | changed
}
# The packages whose scripts start, stop or reload a service.
scripts() { # unit
    [ ! -d /var/lib/dpkg/info ] || find /var/lib/dpkg/info \( -name '*.postinst' -o -name '*.pre[ir]*' \) -newerct "@$since" \
        -exec grep -lE "(systemctl|invoke|invoke-rc\.d|service) (.* )?'?${1%.service}(\.service)?'?( |;|\$)" {} + | sed 's|.*/||; s/\.[a-z]*$//; s/:.*//'
}
libraries() { # unit, and the packages that own it
    program=$(program_of "$1") pid=$(main_process "$1")
    if [ "$(head -c 2 "$program" | tr -d '\0')" = '#!' ]; then
        echo "program $(head -n 1 "$program" | sed 's|env  *|/|' | cut -c 1-200)"
        program=$(head -n 1 "$program" | sed 's/^#! *//; s/ .*//')
    fi
    echo "program $program"
    {
        # Only a program of root is given to ldd, which is not safe with the files of others.
        [ -z "$(find -L "$program" -prune -user root ! -perm -002 ! -perm -020)" ] || { readlink -f "$program"; ldd "$program" | grep -oE '/[^ ]+'; }
        grep -oE '/[^ ]+\.so[^ ]*' "/proc/$pid/maps"
    } | owners | as library
    shift
    [ $# = 0 ] || apk info -q -R "$@" | sed 's/[<>=~].*//' | as library
    [ $# = 0 ] || dpkg-query -W -f '${Depends}, ${Pre-Depends}\n' "$@" | tr ',|' '\n' | awk '{ sub(/:.*/, "", $1); print $1 }' | as library
}
words() { kind=$1; shift; for word; do case $word in "$kind"=*) echo "${word#*=}" ;; esac; done; }

for why in named logged; do words $why "$@" | with_folders | owners | as $why; done
others=$(words neighbour "$@")
for unit in $(words unit "$@"); do
    own=$(own_files "$unit" | owners)
    # A service that is known only by its PID file usually has the name of its package.
    [ -n "$own" ] || own=$unit
    echo "$own" | as unit
    configuration "$unit" | owners | as configuration
    scripts "$unit" | as script
    libraries "$unit" $own
    others="$(needed_by "$unit") $others"
done
for unit in $others; do { own_files "$unit"; configuration "$unit"; } | owners | as neighbour; scripts "$unit" | as neighbour; done
