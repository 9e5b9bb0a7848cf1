# shellcheck shell=sh disable=SC2086,SC2016
# Print the edited files of a service and the package of its program; own_files.py reads the rows. It reads no file's content.
# Arguments: a time, then own=PATH (a script, unit or folder of the service), unit=NAME and container=NAME.
# Follows health/docker.sh, health/file_owners.sh and health/unread.sh.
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
    within 3 find "$1/" -xdev -maxdepth 5 -type d \( -name node_modules -o -name vendor -o -name .git -o -name '*cache*' -o -name 't*mp' \
        -o -name templates_c -o -name storage -o -name data -o -name uploads \) -prune -o -mmin "-$minutes" -exec stat -c 'edited %Y %n' {} + |
        only_code | sort | head -n 40
}
container() {
    docker_runs || { unread; return; }
    mounts=$(timeout 5 docker container inspect -f '{{range .Mounts}}{{if .Source}}{{println .Type .Destination .Source}}{{end}}{{end}}' -- "$1") || unread
    printf '%s\n' "$mounts" | sed -n 's/^bind [^ ]* //p' |
        grep -vE '^/(proc|sys|dev|run|var/run|etc/(localtime|timezone))?(/|$)|\.(db|sqlite3?|log)$|^$' | head -n 5 | while read -r source; do edits "$source"; done
    timeout 5 docker events --since "$since" --until 0s -f event=die -f "container=$1" --format 'died {{.Actor.Attributes.exitCode}}' | tail -n 1
}

for word; do
    case $word in
        own=*) edits "${word#*=}" ;;
        unit=*) program_of "${word#*=}" | owners | sed 's/^/owner /' ;;
        container=*) container "${word#*=}" ;;
    esac
done
echo end
