# shellcheck shell=sh
# Print the end of a log before a patch, a line "--", and what the log has gained since.
# Arguments: "unit" or "container", its name, and the time of the patch; or "file", a path, and its size then.
# For a unit or a file, a later time or size may follow; what the log has gained before that is left out.
# The first line is "-- unread" if the log of a unit or container could not be read completely.
export LC_ALL=C
# The node masks secrets, but cannot recognise USER:PASSWORD@HOST once the cut has taken the "@".
shortened() { cut -c 1-600 | awk 'length($0) == 600 { sub(/:[^ "]*$/, ":") } 1'; }
print_both() {
    [ -z "${is_unread:-}" ] || echo '-- unread'
    [ -z "$earlier" ] || printf '%s\n' "$earlier" | tail -c 8000
    printf '\n--\n'
    [ -z "$later" ] || printf '%s\n' "$later" | shortened | tail -c 8000
}
if [ "$1" = unit ]; then
    case $2 in user@*/*) reader=log_of_user_unit ;; *) reader=log_of ;; esac
    earlier=$($reader "$2" --until "$3" 100) || is_unread=true
    later=$($reader "$2" --since "${4:-$3}" 60) || is_unread=true
    print_both
elif [ "$1" = container ]; then
    export HOME=/root PATH="$PATH:/snap/bin" DOCKER_HOST=unix:///var/run/docker.sock
    # A container that was recreated has no earlier lines. After a failure, Docker's own error would pass for the container's.
    earlier=$(docker logs --tail 200 --until "$3" "${2#*:}" 2>&1) || is_unread=true earlier=''
    later=$(docker logs --tail 60 --since "$3" "${2#*:}" 2>&1) || is_unread=true later=''
    print_both
else
    size=$3 start=${4:-$3}
    # A log that is shorter than it was has been rotated.
    [ "$start" -ge "$size" ] || size=0
    [ "$(stat -c %s "$2")" -ge "$start" ] || size=0 start=0
    tail -c "+$((size > 8000 ? size - 8000 : 1))" "$2" | head -c "$((size > 8000 ? 8000 : size))"
    printf '\n--\n'
    tail -c "+$((start + 1))" "$2" | tail -n 40 | shortened | tail -c 8000
fi
