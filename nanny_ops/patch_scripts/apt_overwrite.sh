# shellcheck shell=sh disable=SC2034,SC2154
# The part of overwritten.sh that is apt's own.
#
# "dpkg --verify" would read every file of each package. A package's files are no newer than its list of checksums, so
# only those that are newer are read. A file that was replaced by one with an older date is not found.

overwritten_advice=', or use dpkg-divert'

# Print the paths that an upgrade does not overwrite. A package's own list of configuration files lacks the obsolete ones,
# such as an edited file after a downgrade; dpkg's status has them all.
kept_files() {
    dpkg-query -W -f='${Conffiles}\n' >"$work/conffiles" || return
    sed -n 's/ remove-on-upgrade$//; s/ obsolete$//; s/^ \(.*\) [^ ]*$/\1/p' "$work/conffiles"
    [ ! -e "$database/diversions" ] || cat "$database/diversions"
}
# The files of a package that may count: checksum, two blanks and path.
packaged_files() { # its files in dpkg's database, without their ending
    awk -v root="$root" "$awk_volatile"'FILENAME == ARGV[1] { kept[$0] = 1; next }
        { path = "/" substr($0, 35) }
        !(path in kept) && !is_volatile(path) && path !~ /\\/ { print $1 "  " root path }' "$work/kept-files" "$1.md5sums"
}
differing_files() { # the same
    packaged_files "$1" >"$work/packaged"
    # shellcheck disable=SC2016 # these are of the inner shell
    cut -c 35- "$work/packaged" | tr '\n' '\0' |
        xargs -0 -r sh -c 'find "$@" -maxdepth 0 -type f -newer "$0" -exec md5sum {} +' "$1.md5sums" 2>/dev/null |
        awk -v skip="${#root}" 'FILENAME == ARGV[1] { packaged[$0] = 1; next } !($0 in packaged) { print substr($0, 35 + skip) }' "$work/packaged" -
}
changed_files() { # file of packages
    kept_files >"$work/kept-files" || return
    awk -v kernels="$kernels" '$1 !~ kernels' "$1" | while read -r package; do
        record=$database/info/$package
        [ -f "$record.md5sums" ] || record=$record:$native
        [ ! -f "$record.md5sums" ] || differing_files "$record" | sed "s/^/$package$tab/"
    done
}
