# Print the files in which applications keep their state outside the snapshot, one on each line.
# Arguments: the writable bind mounts. Shares that the guest has mounted itself are found here.
export LC_ALL=C
bound=$(for path; do readlink -f "$path" || printf '%s\n' "$path"; done)
shares=$(awk '$3 ~ /^(nfs4?|cifs|smb3|virtiofs|9p|ceph|fuse\.(glusterfs|sshfs|ceph-fuse))$/ && $4 ~ /^rw/ {
    gsub(/\\040/, " ", $2); print $2 }' /proc/self/mounts) || exit
[ -n "$bound$shares" ] || exit 0
export OUTSIDE="$bound
$shares"

only_outside() {
    awk 'BEGIN { count = split(ENVIRON["OUTSIDE"], mounts, "\n") }
        !seen[$0]++ { for (i = 1; i <= count; i++) if (mounts[i] != "" && index($0 "/", mounts[i] "/") == 1) { print; next } }'
}

# A download is open for writing too, so a file counts only with a lock or the marks of SQLite.
open_state() {
    # shellcheck disable=SC2012  # BusyBox's find cannot print the targets of links
    ls -l /proc/[0-9]*/fd /proc/self/fd 2>/dev/null | awk '/^\/proc\// { folder = substr($0, 1, length($0) - 1) }
        /^l.w/ && (at = index($0, " -> /")) && !/ \(deleted\)$/ {
            print substr($0, at + 4) "/" folder "info/" words[split(substr($0, 1, at), words, " ")] }' |
        only_outside | while IFS= read -r line; do
        file=${line%//proc/*} info=/proc/${line##*//proc/}
        case $file in *.pid | *.log | *.lock | *.lck | */lock | */lockfile | */LOCK | *-shm | *-wal) continue ;; esac
        [ -f "$file" ] || continue
        if grep -qs '^lock:' "$info" || [ -e "$file-wal" ] || head -c 15 "$file" | grep -q '^SQLite format 3'; then
            printf '%s\n' "$file"
        fi
    done
}

# The folders that processes work in or are given, and the usual places of data, with their links resolved.
data_folders() {
    {
        cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null | tr '\0' '\n' | tr = '\n' | grep '^/'
        printf '%s\n' /proc/[0-9]*/cwd /config
        printf '%s\n' "$OUTSIDE" | grep -E '^/(var/lib|opt|etc)/'
        timeout 5 find /var/lib /opt /srv /home /root -maxdepth 3 -xdev -type l 2>/dev/null
    } | awk '!seen[$0]++' | head -n 2000 | while IFS= read -r path; do
        cd -P "$path" 2>/dev/null && pwd
    done | only_outside | head -n 20
}

# search DEPTH TEST...: search the folders on stdin. A library of films is too large, so time and depth are limited.
search() {
    depth=$1
    shift
    while IFS= read -r folder; do
        [ -n "$folder" ] && [ "$(date +%s)" -lt "$until" ] || continue
        # Each file is printed at once, since a find that is stopped loses its buffer.
        timeout 10 find "$folder" -maxdepth "$depth" -type f \( "$@" \) -exec printf '%s\n' {} \; 2>/dev/null | head -n 100
    done
}

databases() {
    search "$1" -name '*.db' ! -iname '*thumbs.db' -o -name '*.sqlite' -o -name '*.sqlite3' -o -name '*.db3' \
        -o -name pg_control -o -name ibdata1 -o -name ib_logfile0 -o -name WiredTiger.wt -o -name data.mdb \
        -o -name '*.rdb' -o -name 'MANIFEST-[0-9]*'
}

open_state
folders=$(data_folders)
until=$(($(date +%s) + 40))
printf '%s\n' "$folders" "$bound" | databases 1
printf '%s\n' "$folders" | search 1 -iname 'config*.*' -o -iname 'settings*.*'
printf '%s\n' "$folders" | databases 5
printf '%s\n' "$bound" | databases 3
exit 0
