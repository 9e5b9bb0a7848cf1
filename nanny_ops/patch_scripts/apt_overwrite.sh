# shellcheck shell=sh disable=SC2034,SC2154
# Name and copy the files that were changed on this system, and that an upgrade replaces without a question: dpkg keeps
# only configuration files.
#
# "dpkg --verify" would read every file of each package. A package's files are no newer than its list of checksums, so
# only those that are newer are read. A file that was replaced by one with an older date is not found.

# Each file has its own path below this folder, so only its last copy stays.
overwritten_copies=/var/backups/nanny-overwritten

# Print the paths that an upgrade does not overwrite. A package's own list of configuration files lacks the obsolete ones,
# such as an edited file after a downgrade; dpkg's status has them all.
kept_files() {
    dpkg-query -W -f='${Conffiles}\n' >"$work/conffiles" || return
    sed -n 's/ remove-on-upgrade$//; s/ obsolete$//; s/^ \(.*\) [^ ]*$/\1/p' "$work/conffiles"
    [ ! -e "$database/diversions" ] || cat "$database/diversions"
}
# The files of a package that may count: checksum, two blanks and path. Programs themselves rewrite what is below /var.
packaged_files() { # its files in dpkg's database, without their ending
    awk -v root="$root" 'FILENAME == ARGV[1] { kept[$0] = 1; next }
        { path = "/" substr($0, 35) }
        !(path in kept) && path !~ /^\/(var|usr\/share\/(doc|man|info|locale|misc))\/|\.pyc$|\.cache$|\\/ { print $1 "  " root path }' "$work/kept-files" "$1.md5sums"
}
changed_files() { # the same
    packaged_files "$1" >"$work/packaged"
    # shellcheck disable=SC2016 # these are of the inner shell
    cut -c 35- "$work/packaged" | tr '\n' '\0' |
        xargs -0 -r sh -c 'find "$@" -maxdepth 0 -type f -newer "$0" -exec md5sum {} +' "$1.md5sums" 2>/dev/null |
        awk -v skip="${#root}" 'FILENAME == ARGV[1] { packaged[$0] = 1; next } !($0 in packaged) { print substr($0, 35 + skip) }' "$work/packaged" -
}

# Only root may enter the folder, since a copy of a setuid program gets no fixes.
copy_overwritten() {
    [ -s "$work/overwritten" ] || return 0
    # shellcheck disable=SC2016 # these are of the inner shell
    (umask 077 && mkdir -p "$root$overwritten_copies" && cd "$root/" &&
        sed 's/^/./' "$work/overwritten" | tr '\n' '\0' | xargs -0 sh -c 'cp -p --parents "$@" "$0"' "$root$overwritten_copies") ||
        fail 100 "the changed files that the updates overwrite cannot be copied to $overwritten_copies. Nothing was changed."
}

report_overwritten() { # plan
    if ! kept_files >"$work/kept-files"; then
        note warning text "dpkg's list of configuration files cannot be read, so it is unknown whether the updates overwrite edited files."
        return
    fi
    awk -F '\t' -v kernels="$kernels" '$2 != "" && $3 != "" && $1 !~ kernels { print $1 }' "$1" | while read -r package; do
        record=$database/info/$package
        [ -f "$record.md5sums" ] || record=$record:$native
        [ -f "$record.md5sums" ] || continue
        changed_files "$record" | tee -a "$work/overwritten" | awk -v OFS='\t' -v package="$package" -v copies="$overwritten_copies" 'NR <= 3 { files = files (NR > 1 ? ", " : "") $0 }
            END {
                if (NR > 3) files = files " and " NR - 3 " more"
                if (NR) print files, package, "The update of " package " overwrites what was changed on this system: " files \
                    ". The patch copies them to " copies ". To keep such a change in effect, move it to /etc (for a unit, \047systemctl edit\047), or use dpkg-divert."
            }'
    done | sed -n 1,10p | cautions overwritten
}
