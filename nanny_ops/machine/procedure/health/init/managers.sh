# shellcheck shell=sh
# Reach the manager of a unit. That of a user is named as in the journal: user@1000.service/web.service.

uid_of() { set -- "${1%%.*}"; echo "${1#user@}"; }
# "systemctl -M" and runuser would open a session, and log it. The user can stop this process or keep its output open,
# so it inherits nothing, and its reader has a deadline too.
ask_user() { # UID, arguments of systemctl
    asked_uid=$1 && shift
    timeout -s KILL 5 env -i PATH=/usr/bin:/bin TZ=UTC LC_ALL=C "XDG_RUNTIME_DIR=/run/user/$asked_uid" \
        setpriv --reuid "$asked_uid" --regid 65534 --clear-groups --no-new-privs \
        sh -c 'systemctl --user "$@" && printf "\nanswered\n"' sh "$@" </dev/null 2>/dev/null 3>&- 4>&- | timeout 6 head -c 300000
}
ask_manager() { # unit, arguments of systemctl
    asked_unit=$1 && shift
    case $asked_unit in
        user@*/*) ask_user "$(uid_of "$asked_unit")" "$@" -- "${asked_unit#*/}" | grep '=' ;;
        *) systemctl "$@" -- "$asked_unit" ;;
    esac
}
log_of_user_unit() { # as log_of, with a number of lines
    journalctl -q -o cat -n "$4" "$2" "@$3" "_SYSTEMD_UNIT=${1%/*}" "_SYSTEMD_USER_UNIT=${1#*/}" + "_UID=$(uid_of "$1")" "USER_UNIT=${1#*/}"
}
# The system's units go into one transaction, in which systemd orders them.
tell_managers() { # command of systemctl, units
    told=$1 && shift
    for told_unit; do
        shift
        case $told_unit in user@*/*) ask_manager "$told_unit" "$told" --no-block & ;; *) set -- "$@" "$told_unit" ;; esac
    done
    wait
    [ $# = 0 ] || systemctl "$told" --no-block -- "$@"
}
