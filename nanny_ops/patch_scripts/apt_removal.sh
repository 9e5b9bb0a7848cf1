# shellcheck shell=sh disable=SC2034,SC2154
# Judge whether an update may remove a package while nobody is watching.

# The successor of a database server starts empty, or converts the data for good.
database_servers='postgresql-[0-9].*|(mariadb|mysql|percona|mongodb|redis|valkey|clickhouse)(-.*)?-server(-.*)?|influxdb[0-9]*|elasticsearch|opensearch'

# Print the records of apt-cache for the versions that a plan installs.
records_of() { # plan
    # shellcheck disable=SC2046 # names and versions hold no blanks
    remembered apt-cache -c "$work/plain.conf" show $(awk -F '\t' '$3 != "" { print $1 "=" $3 }' "$1") </dev/null 2>/dev/null
}

# Print the removed packages that have a successor: a package of the plan that replaces or provides them, or a new one
# whose name differs only in its numbers.
succeeded() { # plan
    records_of "$1" | awk -F '\t' "$awk_bare"'function unnumbered(name) { name = bare(name); gsub(/t64$|[0-9.]/, "", name); return name }
        FILENAME == ARGV[1] { if ($3 == "") removed[$1] = 1; else if ($2 == "") added[unnumbered($1)] = 1; next }
        /^(Replaces|Provides): / { for (i = split($0, word, /[ ,]+/); i > 1; i--) taken[bare(word[i])] = 1 }
        END { for (name in removed) if ((bare(name) in taken) || (unnumbered(name) in added)) print name }' "$1" -
}

# Print the files that processes have mapped, opened or named in their arguments, and the files of their units.
files_in_use() {
    {
        cat "$root"/proc/[0-9]*/maps | sed -n 's/ (deleted)$//; s|^[^/]*/|/|p'
        find "$root"/proc/[0-9]*/fd -type l -exec readlink {} +
        cat "$root"/proc/[0-9]*/cmdline | tr '\0' '\n'
        cat "$root"/proc/[0-9]*/cgroup | sed -n 's/@[^/]*\.service/@.service/; s|.*/\([^/]*\.service\).*|/lib/systemd/system/\1|p'
    } 2>/dev/null
}
is_in_use() { # package
    [ -f "$work/in-use" ] || files_in_use | sort -u >"$work/in-use"
    # dpkg may know a file of /usr/lib as one of /lib.
    cat "$database/info/$1.list" "$database/info/$1:$native.list" 2>/dev/null |
        awk '{ path = $0; sub(/^\/usr\//, "/", path) } FILENAME == ARGV[1] { used[path] = 1; next } path in used' "$work/in-use" - |
        while IFS= read -r used_file; do [ -d "$root$used_file" ] || echo "$used_file"; done | grep -q .
}

# Print the first removal of a plan that needs an administrator, as the end of a sentence; nothing if there is none.
objection_to_removals() { # plan
    succeeded "$1" >"$work/succeeded"
    awk -F '\t' '$3 == "" { print $1 }' "$1" | while read -r removed; do
        if echo "${removed%:*}" | grep -q -x -E "$database_servers"; then
            echo "$removed, which belongs to a database server: its data may need an upgrade of its own"
        elif [ "$removed" = "linux-image-$(uname -r)" ]; then
            echo "$removed, the running kernel"
        elif grep -q -x -F "$removed" "$work/succeeded"; then
            continue
        elif ! automatic | grep -q -x -F "$removed"; then
            echo "$removed, which was installed by hand and has no successor"
        elif is_in_use "$removed"; then
            echo "$removed, which a running program uses and which has no successor"
        elif ! head -c 1 "$root/proc/1/maps" >/dev/null 2>&1; then
            echo "$removed, which has no successor and may be in use"
        elif $view_lost; then
            echo "$removed, whose successor may be in a repository that has failed"
        fi
    done | sed -n 1p
}
