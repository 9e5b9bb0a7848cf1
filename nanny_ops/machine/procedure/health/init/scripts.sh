# shellcheck shell=sh disable=SC2016
# The functions of systemd.sh for OpenRC and sysvinit, with syslog in place of the journal. shell.py has this file read
# only where systemd does not run. Follows patch_scripts/init_scripts.sh, which explains the table.
table=$(script_services) || exit
export SERVICE_NAME=.
service_rows() { printf '%s\n' "$table" | sed -n 's/^service //p' | sort; }
daemons() { service_rows | awk '$2 ~ /^(running|respawning|crashed|failed)$/ { print $1 }'; }
service_processes() { printf '%s\n' "$table" | sed -n 's/^process //p' | sort -n; }
main_process() { service_rows | awk -v name="$1" '$1 == name { print $3 }'; }

# Print the values of some variables of an init script on one line, "-" for an empty one; "script" is the file that the
# program runs. Fails if the shell cannot read the init script. One of OpenRC only defines things, and is read as OpenRC
# reads it for its dependencies. One of sysvinit would run, so it is left alone.
settings_of() ( # service, variables
    first=''
    [ ! -f "/etc/init.d/$1" ] || read -r first <"/etc/init.d/$1"
    case $first in '#!'*openrc-run* | '#!'*runscript*) ;; *) exit 0 ;; esac
    timeout 5 env -i PATH="$PATH" RC_SVCNAME="$1" SVCNAME="$1" NANNY_WANTED="$2" sh -c '
        for file in "/etc/conf.d/${SVCNAME%%.*}" "/etc/conf.d/$SVCNAME" "/etc/init.d/$SVCNAME"; do
            [ ! -f "$file" ] || . "$file" >/dev/null
        done
        set -f
        set -- $command $command_args
        command=$1 script= command_user=${command_user%%:*}
        case $2 in /usr/* | /opt/* | /srv/* | /var/www/*) script=$2 ;; esac
        case $error_logger$output_logger in *"-t "*) tag="$error_logger $output_logger" tag=${tag#*-t } ;; *) tag= ;; esac
        for name in $NANNY_WANTED; do eval "set -- \$$name"; printf "%s " "${1:--}"; done
        echo' </dev/null
)
# A script with a start function of its own names no command, but OpenRC has recorded what it has started.
program_of() {
    {
        settings_of "$1" command
        service_rows | awk -v name="$1" '$1 == name { print $9 }'
        readlink "/proc/$(main_process "$1")/exe"
    } | awk '/^\// { print $1; exit }'
}
definition_of() { echo "/etc/init.d/$1 $(program_of "$1") $(settings_of "$1" script)"; }
needed_by() {
    awk -F "'" -v name="$1" '/_service=/ { user = $2 } user == name && /_ineed_/ { print $2 }' /run/openrc/deptree | grep -x -F -e "$(daemons)"
}

# OpenRC calls a crashed service started, so only a restart starts it. One whose stop fails must first be forgotten.
start_services() {
    for name; do
        [ -x "/etc/init.d/$name" ] || continue
        setsid sh -c 'cd /; [ -e /run/openrc/softlevel ] || exec "/etc/init.d/$1" restart
            rc-service --nodeps "$1" stop || { rc-service "$1" status || rc-service "$1" zap; }
            rc-service "$1" start' sh "$name" </dev/null >/dev/null 2>&1 &
    done
    sleep 1 # they must have left this session before it ends
}
restart_services() {
    for name; do [ ! -d "/proc/$(main_process "$name")/fd" ] || start_services "$name"; done
}

output_files() {
    service_rows | awk '$2 != "done" && ($2 != "stopped" || $6 != "disabled") { print $1 }' | while read -r name; do
        settings_of "$name" 'output_log error_log' | awk -v name="$name" '$1 ~ /^\// { print name, $1 } $2 ~ /^\// && $2 != $1 { print name, $2 }'
    done
}

# BusyBox keeps its log in memory, or in a file with one older copy.
read_syslog() {
    timeout 5 logread | grep -a '' && return
    set -- /var/log/messages
    [ ! -s /var/log/syslog ] || set -- /var/log/syslog
    for file in "$1.1" "$1.0" "$1"; do [ ! -f "$file" ] || tail -c 500000 "$file"; done
}
# Print "TIME SERVICE TEXT" for the lines of syslog whose tag or process is of a service. The usual stamp has neither year
# nor zone. A supervisor that has ended is known by the line of the process that forked it, whose number is just below.
service_log() { # a service whose init script is asked for further tags
    {
        [ -z "${1:-}" ] || echo "tags $1 $(settings_of "$1" 'command script tag')"
        printf '%s\n' "$table" log
        read_syslog
    } | TZ=UTC awk -v clock="$(unset TZ; date '+%s %Y %z')" '
        function seconds(zone) { sub(/:/, "", zone); return (zone ~ /^-/ ? -60 : 60) * (60 * substr(zone, 2, 2) + substr(zone, 4, 2)) }
        function moment(text, zone) { gsub(/[-T:]/, " ", text); return mktime(text) - seconds(zone) }
        function add_tag(tag) { sub(/.*\//, "", tag); gsub(/["\047]/, "", tag); if (!(tag in by_tag)) by_tag[tag] = $2 }
        BEGIN { split(clock, now, " ") }
        !is_log {
            if ($1 == "tags") { add_tag($2); add_tag($3); add_tag($4); add_tag($5) }
            if ($1 == "service") { if ($3 != "stopped") by_tag[$2] = $2; add_tag($2); add_tag($10); add_tag($11) }
            if ($1 == "process") by_pid[$2] = $3
            is_log = $1 == "log"
            next
        }
        match($0, / [^ ]+: /) {
            tag = pid = substr($0, RSTART + 1, RLENGTH - 3); text = substr($0, RSTART + RLENGTH)
            sub(/\[.*/, "", tag); sub(/^.etc.init.d./, "", tag); sub(/\/.*/, "", tag); sub(/^[^[]*\[?/, "", pid); pid += 0
            name = tag in by_tag ? by_tag[tag] : pid in by_pid ? by_pid[pid] : ""
            if (tag == "supervise-daemon") {
                if (text ~ /^Supervisor command line/) { split(text, word, " "); forked[pid] = word[5] }
                for (i = 0; i < 20 && name == ""; i++) if ((pid - i) in forked) name = forked[pid - i]
                if (text ~ /^[A-Za-z]+ command line/) text = "Started " name "." # its arguments may be secret
            }
            if (name == "") next
            if ($1 ~ /^[0-9-]+T/) { zone = substr($1, 20); sub(/^[.0-9]*/, "", zone); time = moment(substr($1, 1, 19), zone) }
            else {
                day = " " (index("JanFebMarAprMayJunJulAugSepOctNovDec", $1) + 2) / 3 " " ($2 + 0) " " substr($3, 1, 8)
                time = moment(now[2] day, now[3])
                if (time > now[1] + 86400) time = moment((now[2] - 1) day, now[3])
            }
            printf "%.0f %s %s\n", time, name, text
        }'
}
log_of_all() {
    service_log | TZ=UTC awk -v since="$1" '$1 >= since { print strftime("%a %Y-%m-%d %H:%M:%S UTC", $1), $2 ":", substr($0, length($1 $2) + 3) }' |
        tail -n "${2:-+1}"
}
log_of() {
    service_log "$1" | awk -v name="$1" -v side="$2" -v time="$3" '$2 == name && ($1 >= time) == (side == "--since") { print substr($0, length($1 $2) + 3) }' |
        tail -n "${4:-+1}"
}
log_begins() { service_log "$1" | awk -v name="$1" '$2 == name { print $1; exit }'; }
