# shellcheck shell=sh disable=SC2034,SC2154
# Keep the work of a dry run for the next run: its indexes, apt's binary cache of them, and apt's answers.
#
# The indexes are refreshed and verified by apt-get in every run all the same. Each part is used only while the digest
# of what it was made from is unchanged:
#   lists/           "base": apt's settings and the system's indexes, from which these were refreshed
#   srcpkgcache.bin  "indexed": apt's settings and the refreshed indexes
#   answers/         "state": those, the installed packages with their holds and marks, the machine's ID, which decides
#                    on phased updates, and the running kernel, which autoremove spares
# The file "seal" has these digests and one of the directory itself. It is absent during a run, so nothing is used that a
# killed run has left, or a snapshot has caught. A run that cannot have the directory works without it.

# Not in /var/cache: vzdump leaves /var/tmp out of a container's backup.
kept=$root/var/tmp/nanny-apt-cache
# The most that is kept: KiB, and the part of the free space.
kept_limit=524288 kept_part=4
keeping=false answers=''

describe_settings() {
    apt-config dump
    find -L "$source_list" "$source_parts" "$preferences" "$preference_parts" "$keys" "$key_parts" -type f \
        -exec sha256sum {} + 2>/dev/null | sort
}
# A large index is known by its size and time, and by its checksum in a Release file, which is small.
describe_indexes() { # folder
    (
        cd "$1" || exit
        find -L . -maxdepth 1 -type f ! -name lock -size -2048 -exec sha256sum {} +
        find -L . -maxdepth 1 -type f -size +2047 -exec stat -L -c '%n %s %y' {} +
    ) 2>/dev/null | sort
}
describe_kept() {
    find "$kept" ! -type d ! -name seal -exec stat -c '%n %s %y' {} + | sort
    cat "$kept"/answers/* 2>/dev/null
}
read_state() { # sets "indexed" and "state"
    described=$(describe_indexes "$lists")
    indexed=$(printf '%s\n' "$settings" "$described" | digest)
    state=$({
        echo "$indexed${NANNY_KEEP_DOWNGRADES:-}" # that variable decides which preferences apt reads
        uname -r
        sha256sum "$status" "$marks" "$root/etc/machine-id" "$root/var/lib/dbus/machine-id" 2>/dev/null
    } | digest)
}

empty_cache() {
    rm -rf -- "${kept:?}"/*
    had_base='' had_indexed='' had_state=''
}
# Lock the directory, and remove what is not to be trusted. False if this run cannot have it.
open_cache() {
    [ "$(id -u)" = 0 ] && [ -f "$status" ] || return 1
    mkdir -m 700 "$kept" 2>/dev/null
    # Any user may have put something there first. On a tmpfs the files would take memory.
    case $(stat -c '%u %a %F' "$kept" 2>/dev/null) in '0 700 directory' | '0 711 directory') ;; *) return 1 ;; esac
    case $(stat -f -c %T "$kept") in tmpfs | ramfs) return 1 ;; esac
    exec 9<"$kept"
    flock -n 9 2>/dev/null || { exec 9<&- && return 1; }
    keeping=true had_kept=''
    { read -r had_kept had_base had_indexed had_state <"$kept/seal"; } 2>/dev/null
    if [ -z "$had_kept" ] || [ "$had_kept" != "$(describe_kept | digest)" ]; then empty_cache; fi
    settings=$(describe_settings | digest)
    base=$({ echo "$settings" && describe_indexes "$system_lists"; } | digest)
    [ "$had_base" = "$base" ] || [ ! -e "$kept/lists" ] || rm -rf -- "$kept/lists"
    # apt downloads and verifies as its own unprivileged user, which needs access.
    rm -f -- "$kept/seal" && chmod 711 "$kept" && return
    drop_cache
    return 1
}
unlock_cache() {
    chmod 700 "$kept"
    exec 9<&-
    keeping=false answers=''
}
drop_cache() {
    $keeping || return 0
    empty_cache
    unlock_cache
}

# Give the system the indexes that dry runs have fetched, so that its refresh need not fetch them again. They arrive
# under other names first, which apt-get removes if they stay, and Release files are last: apt-get takes an index for
# the one that the Release file beside it names.
hand_over_indexes() {
    : >"$work/arrived"
    for file in "$kept"/lists/*_*; do
        if [ ! -f "$file" ] || [ "$(readlink "$file")" = "$system_lists${file##*/}" ]; then continue; fi
        echo "$system_lists${file##*/}" >>"$work/arrived" && mv "$file" "$system_lists${file##*/}.nanny" && continue
        : >"$work/arrived"
        break
    done
    if [ -s "$work/arrived" ] && [ -z "$(holder "${system_lists}lock")" ] && remove_superseded; then
        { grep -v -E 'Release(\.gpg)?$' "$work/arrived"; grep -E 'Release(\.gpg)?$' "$work/arrived"; } |
            while read -r file; do mv -f "$file.nanny" "$file" || break; done
    fi
    rm -rf -- "$system_lists"*.nanny "$kept/lists"
}
# Remove the system's indexes that a dry run's refresh has removed. Their successors may have other names, as with
# another compression, and apt-get would take the old files for those of the new Release file.
remove_superseded() {
    for file in "$system_lists"*_*; do
        case $file in *.nanny | *Release | *Release.gpg) continue ;; esac
        [ ! -f "$file" ] || [ -e "$kept/lists/${file##*/}" ] || rm -f -- "$file" || return 1
    done
}

# Begin to use the answers, once the indexes are refreshed.
recall() {
    $keeping || return 0
    read_state
    if $dry_run && [ "$had_indexed" != "$indexed" ]; then
        rm -f -- "$kept/srcpkgcache.bin"
        had_indexed=$indexed
    fi
    [ "$had_state" = "$state" ] || rm -rf -- "$kept/answers"
    had_state=$state
    [ -n "$described" ] && mkdir -p "$kept/answers" && chmod 700 "$kept/answers" && answers=$kept/answers
}
# Run a command of apt that changes nothing, or print what it has answered to the same question in the same state. A
# failure is not remembered.
remembered() { # command
    [ -n "$answers" ] || { "$@"; return; }
    printf '%s\n' "$@" >"$work/question"
    answer=$answers/$(sed "/^Dir::/d; /^#clear /d; s|$work||g" "$work/question" "$work/pinned" "$work/preferences" \
        "$work/plain.conf" | digest)
    [ ! -f "$answer" ] || { cat "$answer"; return; }
    : >"$work/asked"
    : >"$work/answered"
    { "$@" && echo >"$work/answered"; } | tee "$work/answer" && [ -s "$work/answered" ] || return 100
    mv "$work/answer" "$answer" || rm -f "$answer"
}

# Seal the directory for the next run, or empty it if it is too large.
close_cache() {
    $keeping || return 0
    if [ -e "$work/asked" ]; then # another program may have changed something while apt answered
        settings=$(describe_settings | digest)
        read_state
        [ "$had_state" = "$state" ] || had_state=changed
    fi
    if $dry_run && [ -s "$work/dead" ]; then # the next refresh needs something to compare these with
        indexes_of "$work/dead" "$system_lists" | while read -r file; do ln -s "$system_lists$file" "$lists/"; done
    fi
    rm -rf -- "$kept/lists/partial"
    # shellcheck disable=SC2046 # the size, then the free space
    set -- $(du -s -k "$kept" | cut -f 1) $(room_on /var/tmp -k)
    if [ $# -eq 4 ] && [ "$1" -le "$kept_limit" ] && [ "$(($1 * kept_part))" -le "$2" ] &&
        echo "$(describe_kept | digest) $base ${had_indexed:-none} $had_state" >"$kept/seal"; then
        unlock_cache
    else
        drop_cache
    fi
}
