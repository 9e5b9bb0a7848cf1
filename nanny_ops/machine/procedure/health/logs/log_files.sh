# shellcheck shell=sh
# The log files that the watch reads; it is put before the scripts that read them. Follows places.sh.

# Call this first. A file inside a container goes with it, so nothing would show what the old one logged at each start.
find_open_logs() { held_logs=$(service_processes | open_logs | grep -v '^[^ ]* /proc/'); }
watched_files() { # further tests of find
    # Databases give such names to files with their users' data.
    find_logs "$held_logs" "$@" | grep -v -E '/([0-9]+|tc|ddl_recovery)\.log$' |
        awk '!seen[$0]++ && (/\/var\/log\// ? ++in_var_log <= 200 : ++elsewhere <= 60)'
}
log_files() { # further tests of find
    output_files | while read -r _ file; do find "$file" -prune -type f "$@"; done
    watched_files \( -name '*.log' -o -name '*_log' -o -name '*.err' \) ! -name '*access*' "$@"
}
