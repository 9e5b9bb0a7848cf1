# shellcheck shell=sh disable=SC2020,SC2086,SC2154
# Print whether init and the running services could start again, and whether those would start that wait for a socket,
# a timer or cron; then the sizes of the logs.
# It starts no service and no job. A configuration is tested only beside its running server, since a test creates
# missing logs as root. With the argument --no-tests none is tested. --also is followed by services that ran a moment
# ago, and are tested as if they still did. Follows config_tests.sh, log_files.sh and needs.sh.
export KEA_LOCKFILE_DIR=none
tried() { # unit, command
    unit=$1
    shift
    if [ "$option" = --no-tests ] || ! command -v "$1" >/dev/null; then return 0; fi
    said=$(timeout 10 "$@" 2>&1 >/dev/null </dev/null)
    case $? in
        0) tell "$unit" config_test "$(printf '%s\n' "$said" | hidden_refusal)" ;;
        124 | 143) ;;
        *) # Few write their errors to stdout, where others print their whole configuration.
            [ -n "$said" ] || said=$(timeout 10 "$@" 2>/dev/null </dev/null | tail -n 3)
            [ "$1" != runuser ] || shift 4
            tell "$unit" config_test "$*: ${said:-it failed}" ;;
    esac
}
# Kea's test writes nothing as its server's user, and without the lock file of its log.
tried_on_copy() { # unit, command
    case $1:$user in kea-*:[!-]*) unit=$1 && shift && tried "$unit" runuser -u "$user" -- "$@" ;; esac
}
# Only a program of root is given to ldd, which is not safe with the files of others.
loads() { # unit, program
    problem='' first=''
    [ ! -x "$2" ] || IFS= read -r first <"$2"
    case $first in
        '#!'*)
            set -f
            set -- "$1" "$2" ${first#??}
            set +f
            interpreter=${3:-}
            case $interpreter in */env) case ${4:-} in -* | *=*) ;; *) interpreter=${4:-env} ;; esac ;; esac
            command -v "$interpreter" >/dev/null || problem="its interpreter $interpreter is missing" ;;
        *)
            if [ ! -x "$2" ]; then
                problem="its program is missing"
            elif [ "$1" = init ] && [ "${first#?ELF}" = "$first" ]; then # cron also runs a script without "#!"
                problem="its program is damaged"
            elif is_of_root "$2"; then
                problem=$(timeout 5 ldd "$2" 2>&1 | grep -m 1 'not found')
            fi ;;
    esac
    tell "$1" program "${problem:+$2: $problem}"
}
exists() { # unit, kind of check, path; "-" is none
    if [ "$3" = - ]; then :; elif [ -e "$3" ]; then tell "$1" "$2" ''; else tell "$1" "$2" "$3 is missing"; fi
}
loads init /sbin/init
while read -r program script; do
    name_job
    case $program in /*) loads "$name" "$program"; exists "$name" script "$script" ;; esac
done <<END
$jobs
END
while read -r name state program script file folder user; do
    case $state in
        '') continue ;;
        running | loaded) tell "$name" unit '' ;;
        *) tell "$name" unit "its unit is $state" ;;
    esac
    case $program in /*) loads "$name" "$program" ;; esac
    exists "$name" script "$script"
    exists "$name" file "$file"
    case $folder in /run/*) ;; *) exists "$name" folder "$folder" ;; esac
    case $user in
        - | [0-9]*) ;;
        *) if id -u -- "$user" >/dev/null; then tell "$name" user ''; else tell "$name" user "its user $user is missing"; fi ;;
    esac
    case "$state: $also " in running:* | loaded:*" $name "*) ;; *) continue ;; esac
    test_configuration "$name" "$program"
done <<END
$services
END
output_files | awk '{ print "output\t" $1 "\t" $2 }'
find_open_logs
# shellcheck disable=SC2154
printf '%s\n' "$held_logs" | sed -n 's/^\(container:[^ ]*\) /container_log	\1	/p' | head -n 60
log_files | tr '\n' '\0' | xargs -0 -r stat -c 'log	%n	%s'
echo end
