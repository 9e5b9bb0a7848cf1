# shellcheck shell=sh disable=SC2034,SC2154
# The part of originals.sh that is dnf's own.

offered_versions() { # names
    exclusions=''
    dnf_ -q "$unfiltered" repoquery --available --qf "$format" "$@" || return
    awk -F '\t' -v OFS='\t' 'NF > 3 { sub(/^\(none\):/, "", $3); print $1, $3, $2 }' "$said" | by_name
}
# Without keepcache, the next transaction of dnf 4 would delete the files. Its command "download" needs a plug-in.
download() {
    exclusions='' is_cached=false
    if $five; then set -- download; else set -- reinstall --downloadonly --setopt=install_weak_deps=False; fi
    # shellcheck disable=SC2046 # names hold no blanks
    dnf_ "$unfiltered" --setopt=keepcache=True '--setopt=*.metadata_expire=-1' "$@" --destdir="$fetched_folder" $(dnf_labels "$work/wanted")
}
cached_files() {
    # shellcheck disable=SC2046 # dnf allows no blanks either
    find "$root/var/cache/dnf" "$root/var/cache/libdnf5" $(sed -n 's/^\(system_\)\{0,1\}cachedir *= *//p' "$work/dnf.conf") \
        -type f -path '*/packages/*.rpm' 2>/dev/null | sort -u
}
begin_keeping() {
    cached_files >"$work/cached-before"
}
# "dnf clean packages" would delete them in the cache. They also stay there if the administrator has set keepcache.
take_downloads() {
    if grep -q -i -E '^keepcache *= *(1|yes|true|on)' "$work/dnf.conf"; then set -- cp; else set -- mv; fi
    open_fetched && cached_files | comm -13 "$work/cached-before" - | while read -r file; do "$1" "$file" "$fetched_folder"; done
}
find_ties() { # read_plan has them from dnf's table
    :
}

how_to_unhold() { # package
    echo "Run 'dnf versionlock delete $1', or remove its exclusion from /etc/dnf/dnf.conf,"
}
with_way_back() { # options
    exclusions='' disabled='' is_cached=false
    # Only the package that has replaced one of these may go; the simulation shows whether any other would.
    if cut -f 3 "$work/way-back" | grep -q -x ''; then set -- "$@" --allowerasing; fi
    # shellcheck disable=SC2086 # paths without blanks
    dnf_ '--disablerepo=*' "$unfiltered" --setopt=clean_requirements_on_remove=False --setopt=install_weak_deps=False install "$@" $way_back
}
simulate_files() {
    (with_way_back --assumeno) || grep -q -E '^(Transaction Summary|Nothing to do)' "$said" || return
    touch "$work/security" "$work/offered" && has_security=false
    read_installed
    read_plan "$work/simulated" && cut -f 1-3 "$work/simulated"
}
run_way_back() {
    (with_way_back)
}
