# shellcheck shell=sh disable=SC2016,SC2086
# Print how Docker's containers are doing; container.py reads the rows. With --prove, also whether one can be started.
export LC_ALL=C
engine=$(docker_engine) || { echo end; exit; }
ids=$(timeout 20 docker ps -a --format '{{.State}} {{.ID}}') || { printf 'engine\t%s\t\nend\n' "$engine"; exit; }
ids=$(echo "$ids" | sort -srk 1,1 | head -n 250 | cut -d ' ' -f 2) # those that run come first
fields='{{printf "%.12s" .Id}}|{{.Name}}|{{with .State}}{{.Status}}|{{.Pid}}|{{.ExitCode}}|{{printf "%.19s|%.19s" .StartedAt .FinishedAt}}'
fields=$fields'|{{with index . "Health"}}{{.Status}}{{end}}{{end}}|{{.RestartCount}}|{{printf "%.19s" .Image}}'
fields=$fields'|{{with .HostConfig}}{{.RestartPolicy.Name}}|{{.AutoRemove}}|{{printf "%.10s" .NetworkMode}}{{end}}'
fields=$fields'|{{with index .Config "Healthcheck"}}{{with index . "Interval"}}{{.}}{{end}}{{end}}'
fields=$fields'|{{range $k, $v := .Config.Labels}}{{if eq $k "com.docker.swarm.task.id"}}swarm{{end}}'
fields=$fields'{{if and (eq $k "com.docker.compose.oneoff") (eq $v "True")}}oneoff{{end}}{{end}}'
fields=$fields'|{{range $in, $all := .NetworkSettings.Ports}}{{range $all}}{{.HostPort}}:{{$in}} {{end}}{{end}}|{{printf "%.400q" .State.Error}}'
shown=$([ -z "$ids" ] || timeout 20 docker container inspect -f "$fields" $ids)
case $?:$ids$shown in 0: | [01]:*'|'*) ;; *) printf 'engine\t%s\t\nend\n' "$engine"; exit ;; esac
printf 'engine\t%s\t%s\n' "$engine" "$(stat -c %Y /var/run/docker.pid || echo 0)"
# Health checks end at once, so the processes that live tell whether a container works on its start.
rows=$({ grep -sH -m 1 -oE '[0-9a-f]{64}' /proc/[0-9]*/cgroup; printf '%s\n' "$shown"; } | awk -F '|' '
    /^\/proc\// { file = $0; sub(/cgroup:.*/, "stat", file); id = $0; sub(/.*:/, "", id)
        if ((getline line <file) > 0) { sub(/.*\) /, "", line); split(line, n, " "); ticks[substr(id, 1, 12)] += n[12] + n[13] + n[14] + n[15] }
        close(file); next }
    NF > 16 { ports = ""
        for (v = 0; v < 2 && $4 > 0 && $13 !~ /^(host|container:)$/; v++) { file = "/proc/" $4 "/net/tcp" (v ? 6 : "")
            while ((getline line <file) > 0) { split(line, n, " "); if (n[4] == "0A" && n[2] !~ /^(......7F|0+01000000):/) { sub(/.*:/, "", n[2]); ports = ports " " n[2] } }
            close(file) }
        print "container\t" ticks[$1] "|" substr(ports, 1, 200) "|" $0 }') || exit
printf '%s\n' "$rows" | head -c 47000
echo
# A container that runs again no longer shows how it has ended.
timeout 5 docker events --since 20m --until 0s -f event=die --format 'died	{{printf "%.12s" .Actor.ID}}	{{.Actor.Attributes.exitCode}}' | tail -n 50
if [ "${1:-}" = --prove ] && like=$(timeout 10 docker ps -q | tail -n 1) && [ -n "$like" ]; then
    # The runtime looks for the program last, so an image without it proves as much. Some guests need the two options.
    options='{{if eq .AppArmorProfile "unconfined"}}--security-opt apparmor=unconfined {{end}}--network {{if eq .HostConfig.NetworkMode "host"}}host{{else}}none{{end}} {{.Image}}'
    options=$(timeout 10 docker container inspect -f "$options" "$like") && {
        said=$(timeout 60 docker run --rm --no-healthcheck --log-driver none --user 0 --entrypoint true $options 2>&1) && said=''
        case $?$said in
            124* | 143*) ;;
            *'true": executable file not found'* | *'true\": executable file not found'*) printf 'proof\t\n' ;;
            *) printf 'proof\t%s\n' "$(printf '%s' "$said" | tr '\t\n' '  ' | cut -c 1-600)" ;;
        esac
    }
fi
echo end
