# shellcheck shell=sh disable=SC2034,SC2154
# The part of originals.sh that is zypper's own.

offered_versions() { # names
    # shellcheck disable=SC2046 # names hold no blanks
    zypper_ --no-refresh search --details --match-exact --type package $(plain_names "$@") || return
    elements "$said" | awk -v OFS='\t' "$(attribute)"'/^<solvable / && attribute("repository") !~ /^(\(System Packages\)|@System)$/ {
        print full(attribute("arch")), attribute("edition") }'
}
download_as_listed() { # folder; stdin has names and versions
    # shellcheck disable=SC2046 # names hold no blanks
    zypper_ --pkg-cache-dir "$1" --no-refresh download $(tr '\t' '=')
}
download() {
    download_as_listed "$fetched_folder" <"$work/wanted"
}
begin_keeping() {
    open_fetched
}
# zypper deletes each download after its installation. So they go to its cache first, and get a second link.
download_ahead() {
    cache=$(sed -n 's/^[[:space:]]*packagesdir[[:space:]]*=[[:space:]]*//p' "$work/system.conf" | tail -n 1)
    cache=$root${cache:-/var/cache/zypp/packages}
    awk -F '\t' '$3 != "" { print $1 "\t" $3 }' "$work/plan" | download_as_listed "$cache"
    elements "$said" | sed -n 's/^ *<localfile path="\([^"]*\)".*/\1/p' | while read -r file; do
        ln "$file" "$fetched_folder" || cp "$file" "$fetched_folder"
    done 2>/dev/null
}
take_downloads() {
    :
}
find_ties() {
    awk -F '\t' '$3 == "" { found = 1 } END { exit !found }' "$work/plan" || return 0
    # shellcheck disable=SC2046 # names hold no blanks
    zypper_ --no-refresh info --obsoletes $(awk -F '\t' '$3 != "" { print $1 }' "$work/plan") || return 0
    awk '$1 == "Name" && $2 == ":" { name = $3 } /^[^ ]/ { is_listed = $1 == "Obsoletes" }
        is_listed { for (i = 1; i <= NF; i++) print $i "\t" name }' "$said" >>"$work/ties"
}

how_to_unhold() { # package
    echo "Run 'zypper removelock $1'"
}
# zypper refuses --disable-repositories here, so it gets an empty list. With the system's cache, it would then delete the
# indexes of all repositories.
with_way_back() { # options
    # shellcheck disable=SC2046,SC2086 # names and paths without blanks
    zypper_ --reposd-dir "$work/tmp" --cache-dir "$work/cache" --no-refresh install "$@" --oldpackage --no-recommends --no-force-resolution -- \
        $way_back $(awk -F '\t' '$3 == "" { print "-" $1 }' "$work/way-back")
}
simulate_files() {
    with_way_back --dry-run && summary | cut -f 1-3
}
# The packages that were installed as dependencies. zypper takes each named package out of this list.
marks=$root/var/lib/zypp/AutoInstalled
run_way_back() {
    automatic=$(cat "$marks" 2>/dev/null) || automatic=''
    with_way_back
    [ -z "$automatic" ] || replace_file "$marks" "$automatic"
}
