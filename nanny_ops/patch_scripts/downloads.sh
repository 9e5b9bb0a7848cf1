# shellcheck shell=sh disable=SC2034,SC2154
# Remove the packages that patches have downloaded, for apt and pacman, which keep them for ever. Files that were in the
# cache before stay. A run that fails or only downloads leaves a list of its files there, for the next good run.

# Whether a cache is mounted from elsewhere, so that other machines may use its files.
is_shared_cache() { # folder
    [ "$(stat -f -c %T "$1" 2>/dev/null)" != tmpfs ] || return 1
    [ "$(df -P "$1/." 2>/dev/null | awk 'END { print $NF }')" != "$(df -P "$root/var/cache/." 2>/dev/null | awk 'END { print $NF }')" ]
}
list_cache() { # folder
    for file in "$1"/*; do
        [ ! -f "$file" ] || echo "${file##*/}"
    done
}
begin_downloads() { # folder
    download_folder=${1%/}
    list_cache "$download_folder" >"$work/cached-before"
}
# Add the new files to the list. Another program may have downloaded others while this run waited for its lock.
record_downloads() { # the beginnings of the planned packages' file names are on stdin
    cat >"$work/planned-files"
    list_cache "$download_folder" | awk 'FILENAME == ARGV[1] { old[$0] = 1; next } FILENAME == ARGV[2] { planned[$0] = 1; next }
        !($0 in old) { for (beginning in planned) if (index($0, beginning) == 1) { print; next } }
    ' "$work/cached-before" "$work/planned-files" - >"$work/downloaded"
    if [ -s "$work/downloaded" ] && ! is_shared_cache "$download_folder"; then
        cat "$work/downloaded" >>"$download_folder/.nanny-ops-downloads"
    fi
}
# The same for apt, unless the administrator has told it to keep its downloads; "apt upgrade" removes its own too.
record_archives() { # plan
    apt-config dump | grep -q -i -E '^(Binary::apt(-get)?::)?APT::Keep-Downloaded-Packages "(true|yes|on|1)"' ||
        sed "s/[:$tab].*/_/" "$1" | record_downloads
}
remove_downloads() { # folder
    [ -f "$1/.nanny-ops-downloads" ] || return 0
    grep -v / "$1/.nanny-ops-downloads" | (cd "$1" && tr '\n' '\000' | xargs -0 rm -f --)
    rm -f -- "$1/.nanny-ops-downloads"
}
