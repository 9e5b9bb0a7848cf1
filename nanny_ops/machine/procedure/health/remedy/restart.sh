# shellcheck shell=sh disable=SC2034
# Restart those of some services that a patch would restart too, and print their names. Follows the patch scripts'
# services.sh. Arguments: the patterns of the order's exceptions, separated by blanks, and then the services.
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
root=${NANNY_ROOT:-} restart_except=$1
shift
work=$(mktemp -d) || exit
trap 'rm -r "$work"' EXIT
trap exit TERM
: >"$work/processes"
needrestart_rules >"$work/needrestart"
printf '%s\n' "$@" | in_start_order | while read -r service; do
    [ -z "$(why_not_restarted "$service" unit)" ] || continue
    printf '%s\n' "$service"
    restart_service "$service" >/dev/null
done
