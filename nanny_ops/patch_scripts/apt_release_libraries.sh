# shellcheck shell=sh disable=SC2034,SC2154
# Keep the libraries that a full upgrade removes loadable until it has ended.
#
# apt removes a renamed library, such as libssl3, some steps before it unpacks the successor, libssl3t64. A package's
# script that runs in between finds no libcrypto for systemctl (Debian's bug 1109119), and if dpkg stops there, the
# system cannot boot. Installing the successors first is no cure: apt leaves such gaps in that step too, and removes
# packages for it that the full upgrade keeps. So each library gets a second name in /usr/lib, where the loader looks
# last. $place/libraries lists their original paths.

# Print the paths under which the loader knows the libraries of the packages that a simulation removes.
# shellcheck disable=SC2046 # names hold no blanks
removed_libraries() { # simulation
    set -- $(simulated "$1" | awk -F '\t' -v native="$native" '$3 == "" && $1 !~ /:/ { print $1 ":" native, $1 ":all" }')
    [ $# -gt 0 ] || return 0
    dpkg-query -L "$@" >"$work/files" 2>/dev/null # it fails for one of the two names
    ldconfig -p | awk 'function merged(path) { sub(/^\/usr/, "", path); return path }
        FILENAME == ARGV[1] { owned[merged($0)] = 1; next }
        $1 != "" && $(NF - 1) == "=>" && merged($NF) in owned { print $NF }' "$work/files" -
}

keep_libraries() {
    apt -s --fix-broken dist-upgrade >"$work/simulation" 2>/dev/null || return 0 # the step itself will say why
    removed_libraries "$work/simulation" >"$work/libraries"
    while IFS= read -r library; do
        spare=$root/usr/lib/${library##*/}
        if [ -e "$spare" ] || [ ! -e "$root$library" ]; then continue; fi
        echo "$library" >>"$place/libraries"
        ln -L "$root$library" "$spare" 2>/dev/null || cp -L "$root$library" "$spare" ||
            conclude 100 "$library could not be copied to /usr/lib, so programs would lack it during the upgrade."
    done <"$work/libraries"
}

# Remove the second names, except those of libraries that are gone while packages still depend on missing ones.
drop_libraries() {
    [ -s "$place/libraries" ] || return 0
    is_whole=false
    if apt -s check >/dev/null 2>&1; then is_whole=true; fi
    while IFS= read -r library; do
        if $is_whole || [ -e "$root$library" ]; then rm -f "$root/usr/lib/${library##*/}"; else echo "$library"; fi
    done <"$place/libraries" >"$work/libraries"
    cp "$work/libraries" "$place/libraries"
    ldconfig
    spares=$(sed 's|.*/||' "$place/libraries" | join ', ')
    [ -z "$spares" ] || note warning text "Until the upgrade is finished, /usr/lib has copies of removed libraries: $spares."
}
