#!/bin/sh
# Recreate containers. recreation.py appends the function docker and the calls for each project.
# shellcheck disable=SC2086
pinned='' config='' problem='' blame='' halted=''
trap '[ -z "$config" ] || rm -rf "$config"' EXIT
trap 'exit 143' TERM INT HUP
# Once old containers are gone, all that is tied to them is started whatever fails: the guest may have no snapshot.
# So the first failure is only noted, with "at fault" if no image causes one like it.
note() { [ -n "$problem" ] || { problem=${1:-A command of Docker has failed.} blame=${2:-}; }; }
try() { said=$("$@" 2>&1 </dev/null) || { note "$said" 'at fault'; return 1; }; }
settle() {
    [ -n "$problem" ] || return 0
    unpin
    [ -z "$halted" ] || docker start $halted >/dev/null 2>&1
    echo "$blame"
    echo "$problem" | tail -n 1 >&2
    exit 1
}
fault() { note "$1" 'at fault'; settle; }
must() { said=$("$@" 2>&1 </dev/null) || fault "$said"; }
within() { project=$1; }
# Compose gives a container the image that its tag names, so the tag of what is to stay names its own meanwhile.
pin() { # ID, name
    tagged=$(docker image inspect --format '{{.Id}}' "$2" 2>/dev/null)
    [ "$tagged" != "$1" ] || return 0
    must docker tag "$1" "$2"
    [ -z "$tagged" ] || pinned="$tagged=$2 $pinned"
}
# The image of a container that stays may be gone.
spare() { ! docker image inspect "$1" >/dev/null 2>&1 || pin "$@"; }
unpin() { for pair in $pinned; do docker tag "${pair%%=*}" "${pair#*=}"; done; pinned=''; }
move() { must docker tag "$1" "$2"; }
halt() { halted="$1 $halted"; must docker stop "$1"; }
of_project() { docker ps --quiet --filter "label=com.docker.compose.project=$project" "$@"; }
# Compose adds the proxies of its caller to each container. It gets those of the old containers, in place of root's.
proxies() { # for each: its key, and a container and a variable that have its value
    [ -z "$config" ] || rm -rf "$config"
    config='' entries='' parent=/run
    [ $# -gt 0 ] || grep -qs '"proxies"' /root/.docker/config.json /root/snap/docker/current/.docker/config.json || return 0
    while [ $# -gt 0 ]; do
        must docker container inspect --format "{{range .Config.Env}}{{if eq (index (split . \"=\") 0) \"$3\"}}{{json .}}{{end}}{{end}}" "$2"
        [ -z "$said" ] || entries="${entries:+$entries,}\"$1\":\"${said#*=}"
        shift 3
    done
    # The snap reads nothing outside its own folders.
    [ ! -d /root/snap/docker/common ] || parent=/root/snap/docker/common
    must mktemp -d "$parent/nanny-ops-XXXXXX"
    config=$said
    ln -s /root/.docker/cli-plugins "$config/"
    printf '{"proxies":{"default":{%s}}}\n' "$entries" >"$config/config.json" || fault 'The proxies cannot be written.'
}
compose() { # the word to put in place of --no-deps, and the call
    deps=$1 folder=$config
    shift
    for word; do
        shift
        case $word in
            --no-deps) set -- "$@" $deps ;;
            docker) set -- "$@" ${folder:+"DOCKER_CONFIG=$folder"} docker; folder='' ;;
            *) set -- "$@" "$word" ;;
        esac
    done
    "$@"
}
# With --no-deps a container loses its label depends_on. So that is left out if Compose would touch no other container.
create() { # the number of containers, or 0 if they depend on no other; the call
    count=$1 option=--no-deps
    shift
    if [ "$count" != 0 ] && said=$(compose --dry-run "$@" 2>&1 </dev/null); then
        [ "$(echo "$said" | grep -oE 'Container [^ ]+ +(Recreate|Creating|Stopping|Removing)' | cut -d ' ' -f 2 | sort -u | wc -l)" -ne "$count" ] || option=''
    fi
    try compose "$option" "$@"
}
named() { # service, number, name
    id=$(of_project --all --filter "label=com.docker.compose.service=$1" --filter "label=com.docker.compose.container-number=$2" \
        --filter label=com.docker.compose.oneoff=False)
    [ "$(docker container inspect --format '{{.Name}}' $id 2>&1)" = "/$3" ] || try docker rename $id "$3"
}
limited() { # name, options of docker update; Docker shows CPUs in billionths
    name=$1
    shift
    try docker container inspect "$name" --format '{{.Id}}{{with .HostConfig}}{{with .RestartPolicy}} --restart={{or .Name "no"}}
        {{- if ne (print .MaximumRetryCount) "0"}}:{{.MaximumRetryCount}}{{end}}{{end}} --memory={{.Memory}} --memory-swap={{.MemorySwap}}
        {{- ""}} --memory-reservation={{.MemoryReservation}} --cpus={{.NanoCpus}} --cpu-shares={{.CpuShares}} --cpu-quota={{.CpuQuota}}
        {{- ""}} --cpu-period={{.CpuPeriod}} --cpuset-cpus={{.CpusetCpus}} --pids-limit={{json .PidsLimit}} {{end}}'
    for option; do
        shift
        case $said in *" $option "*) continue ;; esac
        case $option in --cpus=*) option=$option/1000000000 ;; esac
        set -- "$@" "$option"
    done
    [ $# = 0 ] || try docker update "$@" "$name"
}
connected() { # name, network, options
    name=$1 network=$2
    shift 2
    # Docker connects a stopped container also to a network that is gone, and then cannot start it.
    try docker network inspect --format '{{.Id}}' -- "$network" && try docker network connect "$@" -- "$network" "$name"
}
not_started() {
    case $1 in
        *'port is already allocated'* | *'ddress already in use'* | *'gathering device information'* | \
            *'No such container'* | *'source path does not exist'* | *': network '*' not found'*)
            note "$1" 'at fault' ;;
        *) note "$1" ;;
    esac
}
up() {
    said=$("$@" 2>&1 </dev/null) && return
    # Compose gives up on a dependency that is unhealthy, though it may only be migrating its data.
    [ -n "$(of_project --filter health=unhealthy)" ] || { not_started "$said"; return; }
    turns=0
    while [ -n "$(of_project --filter health=unhealthy)" ]; do
        [ $((turns += 1)) -le 60 ] || { not_started "$said"; return; }
        sleep 5
    done
    said=$("$@" 2>&1 </dev/null) || not_started "$said"
}
has() { # service, ID
    containers=$(of_project --all --filter "label=com.docker.compose.service=$1" --filter label=com.docker.compose.oneoff=False)
    [ "$(docker container inspect --format '{{.Image}}' $containers | sort -u)" = "$2" ] || fault "Compose has not given $1 the new image."
}
