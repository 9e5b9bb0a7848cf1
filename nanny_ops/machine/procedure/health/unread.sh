# shellcheck shell=sh
# Report a read that has failed, by the row "unread". The row bypasses the filters of the read's output.
exec 3>&1
unread() { echo unread >&3; }
# Run a search with a time limit. find exits with 1 if a file vanishes, and 141 means that the reader had enough rows.
within() { # seconds, command
    timeout "$@"
    set -- $?
    [ "$1" -lt 124 ] || [ "$1" = 141 ] || unread
}
