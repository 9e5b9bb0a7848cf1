# shellcheck shell=sh disable=SC2034,SC2154
# Report the changelogs of Proxmox's kernels with the inventory. No feed covers these kernels, but their changelogs name
# many fixes; machine/packages/kernel_changelog.py decides which.

# Seconds for the download of one meta package.
changelog_seconds=30

# Print the installed images: release, version and package.
proxmox_images() {
    awk -F '\t' '$1 ~ /^(proxmox|pve)-kernel-[0-9].*-pve(-signed)?$/ && $3 ~ / (installed|triggers-[a-z]*)$/ {
        release = $1; sub(/^[a-z]*-kernel-/, "", release); sub(/-signed$/, "", release); print release, $2, $1 }' "$work/known"
}
wants_changelogs() {
    [ -n "$known_inventory" ] && ! in_container && grep -q -E '^(proxmox|pve)-kernel-[0-9]' "$work/known"
}

# Print the meta package and the version of each series that has an update, or that an update of the default brings.
offered_series() {
    awk -F '\t' '$5 != "" && $1 ~ /^proxmox-(default-kernel|kernel-[0-9]+\.[0-9]+)$/ { print $1, $3 }' "$work/versions" |
        while read -r name version; do
            if [ "$name" != proxmox-default-kernel ]; then echo "$name $version" && continue; fi
            remembered apt-cache -c "$work/plain.conf" show "$name=$version" </dev/null | grep '^Depends:' |
                grep -o 'proxmox-kernel-[0-9]*\.[0-9]*' | while read -r series; do
                policy "$series" | awk -v name="$series" '$1 == "Installed:" { has = $2 } $1 == "Candidate:" && $2 != "(none)" && $2 "" != has "" { print name, $2 }'
            done
        done 2>/dev/null | sort -u -r -V | head -n 4
}
# Fetch the changelogs of the offered kernels while the indexes are at hand. The meta package of a series has the same
# changelog as the image, is small, and comes verified from any mirror. $work/offered-kernels gets their package,
# version, release, and the reason of a failure.
fetch_kernel_changelogs() (
    wants_changelogs && mkdir -p "$work/changelogs/debs" && cd "$work/changelogs/debs" || exit 0
    chown _apt . 2>/dev/null
    export TMPDIR="$work" # for dpkg-deb; a dry run writes nowhere else
    offered_series | while read -r name version; do
        rm -f ./*.deb
        why='' release=''
        if timeout "$changelog_seconds" apt-get -q -c "$work/plain.conf" download "$name=$version" >../errors 2>&1 </dev/null; then
            release=$("$dpkg-deb" --field ./*.deb Depends | sed -n 's/.*proxmox-kernel-\([^ ,]*-pve\).*/\1/p')
            "$dpkg-deb" --fsys-tarfile ./*.deb | tar -x -O "./usr/share/doc/$name/changelog.Debian.gz" >"../${name}_$version.gz"
        elif [ $? = 124 ]; then
            why="$name could not be downloaded within $changelog_seconds s"
        else
            why="$name could not be downloaded$(describe_cause ../errors)"
        fi 2>/dev/null
        echo "$name $version ${release:--} $why"
    done >"$work/offered-kernels"
)

# Print a changelog from the entry of a version on, with only the items that name a CVE or quote a title. False if it
# has no such entry. In a signed package, the first hyphen of the newest version is a plus sign.
changelog_since() { # version, file
    gzip -t <"$2" && gzip -d <"$2" | awk -v version="($1)" '
        function close_item() { if (tolower(item) ~ /cve-|"/) { printf "%s%s", heading, item; heading = "" } item = "" }
        BEGIN { signed = version; sub(/-/, "+", signed) }
        /^[^ \t]/ { close_item(); heading = $0 "\n"; if ($2 == version || $2 == signed) found = 1; next }
        /^ -- / || /^ ? ?\* / { close_item() }
        found && NF && !/^ -- / { item = item $0 "\n" }
        END { close_item(); exit !found }'
}
# The changelog of a later kernel serves too, as for a running kernel whose package was removed or upgraded.
# It is compressed, since each check stores its output.
report_changelog() { # package, version, release, is running, is installed, boots next, why it may be missing
    unread=${7:-"no changelog of the kernel $2 is in /usr/share/doc"}
    for file in "$root/usr/share/doc/$1"/changelog*.gz "$work/changelogs/$1_$2.gz" \
        "$root"/usr/share/doc/p*-kernel-[0-9]*/changelog*.gz "$work"/changelogs/*.gz; do
        changelog_since "$2" "$file" >"$work/changelog" 2>/dev/null || continue
        gzip <"$work/changelog" | base64 | tr -d '\n' | fold -w 2000 | notes changelog_text text
        unread=''
        break
    done
    note changelog package "$1" version "$2" release "$3" is_running: "$4" is_installed: "$5" boots_next: "$6" unread "$unread"
}

report_kernel_changelogs() (
    wants_changelogs || exit 0
    read_kernels
    if ! uses_boot_tool && find_loader; then next=$(default_entry | cut -d ' ' -f 1 | grep . || echo "$next"); fi
    proxmox_images >"$work/images"
    # A package may have been upgraded under the same release, so only the running kernel knows its version.
    built=$(uname -v | sed -n 's/.* \(PMX\|PVE\) \([0-9][^ ]*\).*/\2/p')
    latest=$(cut -d ' ' -f 1 "$work/images" | sort_kernels | tail -n 1) is_reported=false
    while read -r release version package; do
        runs=false boots=false
        if [ "$release" = "$running" ] && [ "${built:-$version}" = "$version" ]; then runs=true is_reported=true; fi
        if [ "$release" = "$next" ]; then boots=true; fi
        if $runs || $boots || [ "$release" = "$latest" ]; then report_changelog "$package" "$version" "$release" "$runs" true "$boots"; fi
    done <"$work/images"
    if ! $is_reported && [ "${running%-pve}" != "$running" ]; then
        report_changelog "proxmox-kernel-$running" "${built:-${running%-pve}}" "$running" true false false
    fi
    [ -f "$work/offered-kernels" ] || exit 0
    while read -r package version release why; do
        grep -q -F " $version " "$work/images" ||
            report_changelog "$package" "$version" "${release#-}" false false false "${why:-$package has no changelog of the kernel $version}"
    done <"$work/offered-kernels"
)
