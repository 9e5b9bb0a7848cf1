# shellcheck shell=sh disable=SC2034,SC2046,SC2154
# Restart those of some services that a patch would restart too, and print their names. Follows the patch scripts'
# services.sh. Arguments: the patterns of the order's exceptions, separated by blanks, and then services and containers.
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin:/snap/bin" HOME=/root DOCKER_HOST=unix:///var/run/docker.sock
root=${NANNY_ROOT:-} restart_except=$1
shift
work=$(mktemp -d) || exit
trap 'rm -r "$work"' EXIT
trap exit TERM
: >"$work/processes"
needrestart_rules >"$work/needrestart"

# One without a restart policy may be a job, or have a caller that ends with it. Containers that use the network of
# another, such as that of a VPN, lose it at its restart. The name of an image tells a database that is called "db".
may_restart_container() { # name
    ! any_among "$1 container:$1" "$restart_except $protected $backups" || return 1
    timeout 20 docker container inspect $(timeout 20 docker ps -q) \
        -f '{{.Name}} {{.Id}} {{.HostConfig.NetworkMode}} {{.Config.Image}} {{.HostConfig.RestartPolicy.Name}}' |
        awk -v name="$1" -v databases="$databases" '{ shared[$3] = 1 }
            $1 == "/" name && $4 !~ databases && $5 != "" && $5 != "no" { id = $2 }
            END { exit id == "" || ("container:" id) in shared || ("container:" name) in shared }'
}

printf '%s\n' "$@" | in_start_order | while read -r service; do
    case $service in
        container:*)
            may_restart_container "${service#*:}" </dev/null || continue
            set -- docker restart -- "${service#*:}" ;;
        *)
            [ -z "$(why_not_restarted "$service" unit)" ] || continue
            set -- restart_service "$service" ;;
    esac
    printf '%s\n' "$service"
    "$@" </dev/null >/dev/null
done
