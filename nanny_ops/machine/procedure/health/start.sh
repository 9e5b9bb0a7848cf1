# shellcheck shell=sh disable=SC2086
# Start services and containers once more. Arguments: their names, as a look has them; after --running, those of
# services that run.
[ "$1" != --running ] || { shift; restart_services "$@"; exit; }
containers=''
for name; do
    shift
    case $name in container:*) containers="$containers ${name#*:}" ;; *) set -- "$@" "$name" ;; esac
done
[ $# = 0 ] || start_services "$@"
# One that shares the network of another starts only after that.
[ -z "$containers" ] || docker start -- $containers || docker start -- $containers
