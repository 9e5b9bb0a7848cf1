# shellcheck shell=sh disable=SC2034,SC2154
# Find the installed packages for which apt has no source, and tell whether they once had one.

# Print each package of which no repository has the installed version or a newer one. An older version counts too if a
# vendor offers it, or if the installed version is an update of this release: that repository is only behind.
unsupplied() {
    awk -v number="$(release VERSION_ID)" "$awk_policy"'
        function close_package() { if (installed != "" && !supplied) print name; installed = supplied = ""; is_older = 0 }
        row == "index" && file !~ /^\// { of[file] = "vendor" }
        row == "release" && value("o") ~ /^(Debian|Ubuntu|Devuan|Raspbian)$/ { of[file] = "distribution" }
        row == "package" { close_package(); name = package }
        row == "version" { if (is_installed) installed = listed; else is_older = installed != "" }
        row == "offer" && (file in of) {
            is_own = installed ~ ("[+~]deb" number "u[0-9]") || installed ~ /[0-9]ubuntu[0-9.]+(~[0-9.]+)?$/
            if (!is_older || is_own || of[file] == "vendor") supplied = 1
        }
        END { close_package() }' "$work/policy"
}

# Print the names in $work/unoffered without what upgrades leave behind, such as old libraries.
without_leftovers() {
    # shellcheck disable=SC2016,SC2046 # the fields are dpkg's, and names hold no blanks
    dpkg-query -W -f='${binary:Package}\t${Section}\n' $(cat "$work/unoffered") | sed "s/:$native$tab/$tab/" |
        awk -F '\t' '$2 !~ /(^|\/)(libs|oldlibs|libdevel|metapackages|kernel)$/ { print $1 }' >"$work/software"
    [ -s "$work/software" ] || return 0
    remembered apt -s autoremove >"$work/simulation" 2>/dev/null
    simulated "$work/simulation" | awk -F '\t' 'FILENAME != ARGV[2] { if ($3 == "") unneeded[$1] = 1; next } !($1 in unneeded)' - "$work/software"
}

# Print the packages that apt has installed or upgraded without being given a file. Its log is usually kept for a year.
from_repositories() {
    history_log=/var/log/apt/history.log
    eval "$(apt-config shell history_log Dir::Log::History/f)"
    for file in "$history_log" "$history_log".*; do
        case $file in *.gz) gzip -d -c "$file" ;; *) cat "$file" ;; esac
    done 2>/dev/null | awk -v native="$native" '/^Start-Date:/ { has_file = 0 } /^Commandline:.*\.deb( |$)/ { has_file = 1 }
        /^(Install|Upgrade): / && !has_file {
            gsub(/ \([^)]*\),?/, "")
            for (i = 2; i <= NF; i++) { sub(":(" native "|all)$", "", $i); print $i }
        }'
}

# Print the files that have a disabled source of a vendor. A release upgrade comments sources out, or renames their file.
disabled_sources() {
    configured_sources | cut -f 2 >"$work/enabled-addresses"
    for file in "$source_list" "$source_parts"*; do
        if [ ! -f "$file" ] || [ ! -r "$file" ]; then continue; fi
        awk 'FILENAME == ARGV[1] { enabled[$0] = 1; next }
            /^[# \t]*(deb[ \t]|URIs:)/ && match($0, /(https?|file):\/[^ \t\r]*/) {
                uri = substr($0, RSTART, RLENGTH); sub(/:\/\/[^\/@ ]*@/, "://", uri); sub(/\/+$/, "", uri)
                if (!(uri in enabled) && uri !~ /[\/.](debian\.org|ubuntu\.com|canonical\.com|proxmox\.com)(\/|$)/) { print FILENAME; exit }
            }' "$work/enabled-addresses" "$file"
    done
}

# A repository that has failed, or is known to be missing, explains its packages. Without the distribution's own, the
# system is offline on purpose, and all its packages would be named.
report_lost_sources() {
    ! $view_lost && ! $lacks_repository && [ ! -s "$work/dead" ] && [ -z "${other_releases:-}" ] || return 0
    # Old kernels stay installed, and the agent updates its own package.
    unsupplied | grep -v -E "$kernels|^(pve|proxmox)-headers-|^nanny-agent\$" >"$work/unoffered" && offers_base_system || return 0
    without_leftovers >"$work/without-source"
    [ -s "$work/without-source" ] || return 0
    from_repositories >"$work/had-source"
    list_holds | awk -v OFS='\t' 'FILENAME == ARGV[1] { had[$1] = 1; next } FILENAME == "-" { held[$1] = 1; next }
        { print $1, (($1 in had) && !($1 in held) ? "lost" : "") }' "$work/had-source" - "$work/without-source" >"$work/unsupplied"
    # Nothing tells which packages a disabled source has supplied.
    disabled=$(! grep -q "${tab}lost" "$work/unsupplied" || disabled_sources | some_names)
    report_unsupplied "$work/unsupplied" 'apt-mark hold PACKAGE' "${disabled:+Check whether a disabled source in $disabled supplied this software.}"
}
