# shellcheck shell=sh disable=SC2034,SC2154
# Judge whether an update may remove a package while nobody is watching.

# The successor of a database server starts empty, or converts the data for good.
database_servers='(.*-)?postgresql-[0-9].*|(mariadb|mysql|percona|mongodb|redis|valkey|clickhouse|firebird|rabbitmq|etcd)[0-9.]*(-.*)?-server(-.*)?'
database_servers="$database_servers|(influxdb|elasticsearch|opensearch|couchdb|cassandra|neo4j|arangodb)[0-9]*(-core|-oss|-enterprise)?"

# Print the records of apt-cache for the versions that a plan installs.
records_of() { # plan
    # shellcheck disable=SC2046 # names and versions hold no blanks
    remembered apt-cache -c "$work/plain.conf" show $(awk -F '\t' '$3 != "" { print $1 "=" $3 }' "$1") </dev/null 2>/dev/null
}

# Print the removed packages that have a successor in the plan. That is a package which provides or replaces them; but an
# installed one that replaces only older versions may just take over a file. Names that differ only in their numbers may
# be those of two programs, as x264 and x265. So such a new package has to conflict with the old one, or a package that
# the plan changes has to have needed the old one.
succeeded() { # plan
    records_of "$1" | awk -F '\t' "$awk_bare"'function unnumbered(name) { gsub(/t64$|[0-9.]/, "", name); return name }
        FILENAME == ARGV[1] {
            name = bare($1); changed[name] = 1
            if ($3 == "") removed[$1] = name; else if ($2 == "") is_new[name] = added[unnumbered(name)] = 1
            next
        }
        /^Package: / { package = substr($0, 10) }
        !(package in changed) || !/^[A-Za-z-]+: / { next }
        {
            for (i = split(substr($0, index($0, " ") + 1), relation, / *[,|] */); i > 0; i--) {
                name = relation[i]; sub(/[ :(].*/, "", name)
                if (FILENAME == ARGV[2]) { if (/^(Pre-Depends|Depends|Recommends):/) related[name] = 1 }
                else if (/^(Conflicts|Breaks):/ && unnumbered(name) == unnumbered(package)) related[name] = 1
                else if (/^Provides:/ || /^Replaces:/ && ((package in is_new) || !index(relation[i], "("))) taken[name] = 1
            }
        }
        END {
            for (full in removed) { name = removed[full]; if ((name in taken) || (name in related) && (unnumbered(name) in added)) print full }
        }' "$1" "$status" -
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
