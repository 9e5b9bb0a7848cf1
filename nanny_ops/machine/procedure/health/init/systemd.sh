# shellcheck shell=sh
# What the health check asks of the init system, as systemd answers it. scripts.sh has the same functions for the others.
# A script that reads the definition of a service, or starts one, needs managers.sh too.

# Print "PID SERVICE" for each process of a service.
service_processes() {
    grep -s '' /proc/[0-9]*/cgroup | sed -n 's|^/proc/\([0-9]*\)/.*:/system\.slice/\([^/]*\.slice/\)*\([^/]*\.service\).*|\1 \3|p'
}
main_process() { ask_manager "$1" show -p MainPID | tr -cd 0-9; }
program_of() { ask_manager "$1" show -p ExecStart | sed -n 's/^ExecStart={ path=\([^ ]*\).*/\1/p' | head -n 1; }
# Print a text with the paths that define and start a service. Of a masked unit, systemd knows no file.
definition_of() { ask_manager "$1" show -p FragmentPath,DropInPaths,ExecStart,ExecStartPre,EnvironmentFiles; ls -d "/lib/systemd/system/$1"; }
needed_by() { [ "${1#*/}" != "$1" ] || systemctl show -p BindsTo,Requires,Requisite,PartOf -- "$1" | tr '= ' '\n' | grep '\.service$' | grep -v '^systemd-'; }
# Neither waits for the start.
start_services() { tell_managers reset-failed "$@"; tell_managers start "$@"; }
restart_services() { tell_managers try-restart "$@"; }

# Print "SERVICE PATH" for the files that get the output of a service in place of the system's log.
output_files() { :; }
# Print "Thu 2026-01-01 03:00:00 UTC SERVICE: TEXT" for each line. Times are in seconds since 1970.
log_of_all() { # since, lines
    TZ=UTC timeout 10 journalctl -q -a -o with-unit --no-hostname ${2:+-n "$2"} --since "@$1"
}
# Without a number of lines, the newest come first, since the time may not suffice for all.
log_of() { # service, --since or --until, time, lines
    if [ -n "${4:-}" ]; then journalctl -q -o cat -n "$4" -u "$1" "$2" "@$3"; else timeout 5 journalctl -q -a -r -o cat -u "$1" "$2" "@$3"; fi
}
log_begins() { timeout 2 journalctl -q -o short-unix -u "$1" | head -n 1 | cut -d . -f 1; }
# Matches the names of services in log_of_all, which has other units too.
export SERVICE_NAME='^[A-Za-z0-9:_.@\\-]+[.]service$'
