# shellcheck shell=sh
# Where services keep their log files; it is put before the scripts that read them.
log_files() { # further tests of find
    output_files | while read -r _ file; do find "$file" -prune -type f "$@"; done
    set -- -type f \( -name '*.log' -o -name '*_log' -o -name '*.err' \) ! -name '*access*' "$@"
    find /var/log -maxdepth 2 "$@" | head -n 200
    # Only the usual places of an application are searched, since its folder may hold millions of files.
    find /opt/*/*.log /opt/*/log /opt/*/logs /opt/*/data/log /opt/*/data/logs /opt/*/storage/logs /var/www/*/storage/logs \
        -maxdepth 1 "$@" | head -n 40
}
