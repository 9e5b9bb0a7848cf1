# shellcheck shell=sh disable=SC2016,SC2046,SC2086
# The places of log files, for the watch and for the regression check. Follows docker.sh.
# The usual call is: find_logs "$(service_processes | open_logs)" TESTS

# Print "PID container:NAME" for the processes of containers, and "mount container:NAME INSIDE OUTSIDE" with tabs.
container_processes() (
    docker_runs && ids=$(timeout 5 docker ps -q | head -n 40) && [ -n "$ids" ] || exit 0
    fields='{{$name := slice .Name 1}}id {{.Id}} container:{{$name}}'
    fields=$fields'{{range .Mounts}}{{printf "\nmount\tcontainer:%s\t%s\t%s" $name .Destination .Source}}{{end}}'
    cd "${NANNY_ROOT:-}/proc" || exit
    { timeout 5 docker container inspect -f "$fields" $ids; grep -sH -m 1 -oE '[0-9a-f]{64}' [0-9]*/cgroup; } | awk '
        $1 == "mount"
        $1 == "id" { name[$2] = $3 }
        sub(/\/cgroup:/, " ") && $2 in name { print $1, name[$2] }'
)

# Read "PID SERVICE", and print "OWNER PATH" for the logs that those services and all containers write, wherever they are.
# A container's file has the path of its volume, which outlasts the container, or else one below /proc/PID/root.
open_logs() (
    proc=${NANNY_ROOT:-}/proc
    # In a container the server may come after many processes of a supervisor.
    rows=$({ cat; container_processes; } | sort -n | awk '$1 == "mount" || ++count[$2] <= ($2 ~ /^container:/ ? 30 : 4)')
    { printf '%s\n' "$rows"; timeout 10 ls -l "$proc/self/fd" $(printf '%s\n' "$rows" | sed -n "s|^\([0-9]*\) .*|$proc/\1/fd|p"); } | awk -v proc="$proc" '
        function outside(path,    folder) {
            folder = path
            do {
                if (mount[name, folder] != "") return mount[name, folder] substr(path, length(folder) + 1)
            } while (sub(/\/[^\/]*$/, "", folder))
            return proc "/" first[name] "/root" path
        }
        $1 == "mount" { split($0, part, "\t"); mount[$2, part[3]] = part[4] }
        /^[0-9]+ / { owner[$1] = $2; if (!($2 in first)) first[$2] = $1 }
        /\/fd:$/ { name = owner[part[split($0, part, "/") - 1]] }
        /^l.w/ && name != "" && name !~ /^((snap.)?docker|containerd|lxc|pve-container|nanny-)/ {
            is_output = / [12] -> /; sub(/^[^>]*> /, "")
            if (!/^\// || /^\/(dev|proc)\/|\/pve\/tasks\/|\(deleted\)$|\.journal$|\/([0-9]+|tc|ddl_recovery)\.log$/) next
            if (!is_output && !/[._]log$|\/logs?\//) next
            path = name ~ /^container:/ ? outside($0) : $0
            if (!seen[path]++ && ++n <= 200) print name, path
        }'
)

# Run find on the files in all places, older copies included. A file that is in two places comes twice.
# It fails only if a search has timed out.
find_logs() ( # the rows of open_logs, further tests and actions of find
    top=${NANNY_ROOT:-} rows=$1
    shift
    timeout 15 find "$top/var/log/" -maxdepth 3 -type f ! -path '*/pve/tasks/*' "$@"
    first_status=$?
    set -- -maxdepth 1 -type f "$@"
    # Only the usual places of an application are searched, since its folder may hold millions of files.
    for folder in "$top"/opt/* "$top"/srv/* "$top"/var/www/* "$top"/var/lib/*; do
        for place in "$folder"/*.log "$folder"/*.log.* "$folder"/data/*.log "$folder"/log "$folder"/logs "$folder"/data/log \
            "$folder"/data/logs "$folder"/storage/logs "$folder"/var/log; do
            [ ! -e "$place" ] || [ $# -ge 300 ] || set -- "$place" "$@"
        done
    done
    printf '%s\n' "$rows" | {
        while read -r _ file; do case $file in /*) set -- "$file" "$file"[-.]* "$@" ;; esac; done
        [ "$1" = -maxdepth ] || timeout 15 find "$@"
    }
    [ $? -lt 124 ] && [ $first_status -lt 124 ]
)
