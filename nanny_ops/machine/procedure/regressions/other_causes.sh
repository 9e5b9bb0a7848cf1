# shellcheck shell=sh disable=SC2086,SC2016
# Print what else may explain a symptom; other_causes.py reads the rows. It reads no file's content.
# Arguments: the time of the patch, then own=PATH (a script, unit or folder of the service), named=PATH (from its
# error), unit=NAME, container=NAME, and mounted=PATH (from the error of that container). Follows health/docker.sh.
export LC_ALL=C
since=$1
shift
minutes=$((($(date +%s) - since) / 60 + 1))

# Code, settings, and what pip, npm and Composer have installed; not the data or the cache of an application.
only_code() {
    grep -E '\.(py|php|p[lm]|rb|js|sh|jar|conf|cfg|env|ini|toml|ya?ml|htaccess|htpasswd|crt|pem|dist-info)$|/(config|settings|package-lock)\.json$|/(Caddyfile|composer\.lock)$'
}
edits() {
    if [ -f "$1" ]; then # a script also names the files that it writes
        stat -L -c 'edited %Y %n' "$1" | if [ -x "$1" ] || [ -z "${1##/etc/*}" ]; then cat; else only_code; fi
        return
    fi
    timeout 3 find "$1/" -xdev -maxdepth 5 -type d \( -name node_modules -o -name vendor -o -name .git -o -name '*cache*' -o -name 't*mp' \
        -o -name templates_c -o -name storage -o -name data -o -name uploads \) -prune -o -mmin "-$minutes" -exec stat -c 'edited %Y %n' {} + |
        only_code | sort | head -n 40
}
# The times of the last change of a file's attributes and of its content; also for its folder, or the nearest that exists.
named() { # the path in the error, and that in the target
    path=$2
    timeout 3 stat -L -c "present %Z %Y $1" "$2"
    is_absent=$?
    [ $is_absent -le 1 ] || return 0
    stat -L -c "edited %Y $1" "$2" | only_code
    while path=${path%/*} && [ -n "$path" ] && [ ! -e "$path" ]; do :; done
    if [ $is_absent = 1 ]; then stat -L -c "absent %Y $1" "$path/"; else stat -L -c "folder %Z %Y ${1%/*}/" "$path/"; fi
}
# Of a container's files, only those in its mounts are the admin's; the others come with its image.
mounted() {
    printf '%s\n' "$mounts" | while read -r _ inside source; do
        case $1/ in "${inside:--}"/*) named "$1" "$source${1#"$inside"}" ;; esac
    done
}
container() {
    docker_runs || return 0
    mounts=$(timeout 5 docker container inspect -f '{{range .Mounts}}{{if .Source}}{{println .Type .Destination .Source}}{{end}}{{end}}' -- "$1")
    printf '%s\n' "$mounts" | sed -n 's/^bind [^ ]* //p' |
        grep -vE '^/(proc|sys|dev|run|var/run|etc/(localtime|timezone))?(/|$)|\.(db|sqlite3?|log)$|^$' | head -n 5 | while read -r source; do edits "$source"; done
    timeout 5 docker events --since "$since" --until 0s -f event=die -f "container=$1" --format 'died {{.Time}} {{.Actor.Attributes.exitCode}}' | tail -n 1
}
# When systemd has started, stopped or lost each service that a unit is ordered after.
prerequisites() {
    after=$(timeout 5 systemctl show -p After -- "$1") || exit
    started=MESSAGE_ID=39f53479d3a045ac8e11786248231fbf
    ended='MESSAGE_ID=9d1aaa27d60140bd96365438aad20286 MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c'
    for name in ${after#After=}; do
        case $name in systemd-*) continue ;; *.service) ;; *) continue ;; esac
        entries=$(timeout 5 journalctl -q -o export -n 40 _PID=1 "UNIT=$name" $started $ended) || exit
        printf '%s\n' "$entries" | awk -F = -v name="$name" -v started=$started '
            $1 == "__REALTIME_TIMESTAMP" { time = substr($2, 1, length($2) - 6) }
            $1 == "MESSAGE_ID" { state = $0 == started ? "up" : "down"; print state, time, name }'
    done
}

for word; do
    case $word in
        own=*) edits "${word#*=}" ;;
        named=*) named "${word#*=}" "${word#*=}" ;;
        unit=*) prerequisites "${word#*=}" ;;
        mounted=*) mounted "${word#*=}" ;;
        container=*) container "${word#*=}" ;;
    esac
done
timeout 3 df -P | awk 'NR == FNR { if ($4 ~ /^rw/) writable[$2]; next } $2 > 0 && $4 == 0 && $6 in writable { print "full", $6 }' /proc/mounts -
echo end
