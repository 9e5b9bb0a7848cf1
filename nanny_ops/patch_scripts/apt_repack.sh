# shellcheck shell=sh disable=SC2034,SC2154
# Build a .deb of an installed package from its files and dpkg's database, with Debian's essential programs only.
#
# The files are linked into a folder and packed at once. Links alone would not keep them: dpkg takes all rights from a
# setuid file that it replaces. tar and cp are named by their paths, since the shell of busybox prefers its own.
#
# Two further control files carry what a package cannot; "finish_repacked" reads them after its installation:
#   nanny-deleted       files that are packed empty, because the system does not have them
#   nanny-capabilities  the output of getcap

record_of() { # package: print the path of its files in dpkg's database, without their ending
    for record in "$database/info/$1" "$database/info/$1:$native" "$database/info/${1%:*}"; do
        [ ! -f "$record.list" ] || break
    done
    echo "$record"
}
with_paths() { # file with a path on each line, command
    paths=$1 && shift
    [ ! -s "$paths" ] || tr '\n' '\0' <"$paths" | xargs -0 "$@"
}

# Print each path of a package: "folder" or "entry", the path, and its place on this system. A path with others below it
# is a folder, though it may be a link here, as /lib is.
locate_paths() { # package, its record
    awk -v OFS='\t' -v package="${1%:*}" -v diversions="$database/diversions" '
        BEGIN {
            while ((getline from <diversions) > 0 && (getline to <diversions) > 0 && (getline by <diversions) > 0)
                if (by != package) diverted[from] = to
        }
        /\t/ { print "the name of a file contains a tab" >"/dev/stderr"; exit 1 }
        $0 != "/." { path[++count] = $0; while (sub("/[^/]*$", "") && !($0 in is_folder)) is_folder[$0] = 1 }
        END {
            for (i = 1; i <= count; i++) {
                if (path[i] in is_folder) print "folder", path[i], path[i] "/."
                else print "entry", path[i], (path[i] in diverted ? diverted[path[i]] : path[i])
            }
        }' "$2.list"
}
# Write the control file, and print each configuration file with its checksum in the package, or "obsolete".
read_control() { # package
    case $1 in *:*) set -- "${1%:*}" "${1#*:}" ;; *) set -- "$1" "$native|all" ;; esac
    awk -v RS= -F '\n' -v package="$1" -v architecture="$2" -v control=tree/DEBIAN/control '
        $1 == "Package: " package && $0 ~ "\nArchitecture: (" architecture ")\n" {
            for (i = 1; i <= NF; i++) {
                line = $i
                if (line !~ /^[ \t]/) field = substr(line, 1, index(line, ":") - 1)
                if (field !~ /^(Status|Config-Version|Conffiles|Triggers-Pending|Triggers-Awaited)$/) print line >control
                if (field != "Conffiles" || line !~ /^ /) continue
                is_obsolete = sub(/( obsolete| remove-on-upgrade)+$/, "", line)
                match(line, / [^ ]*$/)
                print substr(line, 2, RSTART - 2) "\t" (is_obsolete ? "obsolete" : substr(line, RSTART + 1))
            }
            exit
        }' "$status"
}

# Sort the paths into the lists "folders", "files" and "diverted", and print their KiB. Missing files, as by path-exclude,
# are left out. So is an edited configuration file: dpkg would take its text for the package's, and the next update would
# overwrite it. A deleted one is packed empty: otherwise dpkg would forget it, and the next update would bring it back.
# A package that consists of missing documentation gets one such file too, since dpkg removes a package without own files.
sort_paths() {
    cut -f 3 located >places
    with_paths places stat -c "%F$tab%s %d:%i$tab%n" >present 2>absent
    if [ -s absent ] && grep -v -E 'No such file|Not a directory' absent >&2; then return 1; fi
    : >sums
    if [ -s conffiles ]; then
        awk -F '\t' 'FILENAME == "conffiles" { is_conffile[$1] = 1 } FILENAME == "present" { type[$3] = $1 }
            FILENAME == "located" && ($2 in is_conffile) && type[$3] ~ /^regular/ { print $3 }' conffiles present located >places
        with_paths places md5sum >sums || return
    fi
    awk -F '\t' 'FILENAME == "conffiles" { packaged[$1] = $2; next }
        FILENAME == "sums" { sum[substr($0, 35)] = substr($0, 1, 32); next }
        FILENAME == "present" { type[$3] = $1; split($2, found, " "); size[$3] = found[1]; inode[$3] = found[2]; next }
        $2 in packaged {
            if (packaged[$2] == "obsolete" || (($3 in type) && sum[$3] != packaged[$2] "")) next
            print $2 >"tree/DEBIAN/conffiles"
            if (!($3 in type)) print $2 >"tree/DEBIAN/nanny-deleted"
        }
        !($3 in type) && $1 == "entry" && $2 ~ /\/usr\/share\/doc\// { document = $2 }
        !($3 in type) { next }
        type[$3] == "directory" { print "." $2 >"folders"; next }
        { has_files = 1 }
        !counted[inode[$3]]++ { bytes += size[$3] } # the archive keeps hard links
        $2 == $3 { print $2 >"files"; next }
        { print $2 "\t" $3 >"diverted" }
        END {
            if (!has_files && document != "") print document >"tree/DEBIAN/nanny-deleted"
            printf "%d\n", bytes / 1024
        }' conffiles sums present located
}

fill_tree() {
    if [ -s folders ]; then
        /bin/tar -c -f folders.tar -C / --no-recursion --dereference --no-unquote -T "$PWD/folders" &&
            /bin/tar -x -p -f folders.tar -C tree || return
    fi
    # No link leads to another file system, or to an immutable file.
    # Only GNU's cp may link: that of uutils changes the mode of the installed file, even with --preserve=mode.
    { /bin/cp --version | grep -q 'GNU coreutils' && with_paths files /bin/cp --parents -P --link -t tree; } 2>/dev/null ||
        with_paths files /bin/cp --parents -d -p --remove-destination -t tree || return
    [ ! -s diverted ] || while IFS="$tab" read -r path place; do
        mkdir -p "tree${path%/*}" && /bin/cp -d -p -T "$place" "tree$path" || return
    done <diverted
    [ ! -s tree/DEBIAN/nanny-deleted ] || while IFS= read -r path; do
        mkdir -p "tree${path%/*}" && touch "tree$path" || return
    done <tree/DEBIAN/nanny-deleted
    if command -v getcap >/dev/null; then with_paths files getcap >capabilities 2>/dev/null; fi
    [ ! -s capabilities ] || mv capabilities tree/DEBIAN/nanny-capabilities
}
copy_control_files() { # record
    record=$1 && shift
    for file in "$record".*; do
        # With a further dot it is of another package: python3.11.list is none of python3's.
        case ${file#"$record".} in *.* | list | conffiles | nanny-*) continue ;; esac
        /bin/cp -p "$file" "tree/DEBIAN/${file##*.}" || return
    done
}

# Build FOLDER/package.deb. Return 7 if its files are too large, and else print the reason of a failure to stderr.
repack() { # package, new folder, most KiB of its files, most seconds for packing them
    if [ -z "${compressor:-}" ]; then
        case $("$dpkg-deb" --help) in *zstd*) compressor=zstd ;; *) compressor=gzip ;; esac
    fi
    mkdir -p "$2/tree/DEBIAN" && (cd "$2" && repack_here "$1" "$3" "$4") </dev/null
}
repack_here() { # package, most KiB, most seconds
    record=$(record_of "$1")
    locate_paths "$1" "$record" >located && read_control "$1" >conffiles && kib=$(sort_paths) || return 1
    [ "$kib" -le "$2" ] || return 7
    copy_control_files "$record" && fill_tree || return 1
    # dpkg installs packages of vendors that its checks would not let it build. /tmp may be in memory, and each
    # thread takes memory too.
    TMPDIR=$PWD DPKG_DEB_THREADS_MAX=1 timeout "$3" "$dpkg-deb" --nocheck "-Z$compressor" -z1 --build tree package.deb >/dev/null || return 1
}

finish_repacked() { # package that was installed
    record=$(record_of "$1")
    [ ! -f "$record.nanny-deleted" ] || while IFS= read -r path; do
        find "$path" "$path.dpkg-dist" -maxdepth 0 -type f -size 0 -exec rm -f {} + 2>/dev/null
    done <"$record.nanny-deleted"
    [ -f "$record.nanny-capabilities" ] || return 0
    sed -E "s/ (=|cap_)/$tab\\1/" "$record.nanny-capabilities" | while IFS="$tab" read -r path capabilities; do
        setcap "$capabilities" "$path" || note warning text "$path had the capabilities $capabilities, which could not be set again."
    done
}
