# shellcheck shell=sh disable=SC2034,SC2154
# The pins of apk are the dependencies of a virtual package. It has one for each name, which is enough, since a repository
# of Alpine has one version of a package.
pin_package=.nanny-ops-pins
removal="apk del $pin_package"
records=${root:-}/lib/apk/db
if [ ! -e "$records/installed" ] && [ -e "${root:-}/usr/lib/apk/db/installed" ]; then records=${root:-}/usr/lib/apk/db; fi
# A new dependency of a faulty version may also be one of the corrected version.
pins_absent=false

# Sources that never go back: they make up the boot, the trust in signatures, and the package manager itself.
never_saved='^(linux-(lts|virt|edge|stable|rpi.*|firmware)|.*-ucode|grub|syslinux|ca-certificates|alpine-(base|keys|release)|apk-tools)$'
package_sources() { # as save.sh describes it
    awk -v OFS='\t' -v never="$never_saved" '
        function flush(    source) {
            source = field["o"] == "" ? field["P"] : field["o"]
            if (field["P"] ~ /^[^.]/) print field["P"], source, field["V"], int(field["I"] / 1024), (source ~ never ? "unsupported" : "")
            split("", field)
        }
        /^[PVIo]:/ { field[substr($0, 1, 1)] = substr($0, 3) } $0 == "" { flush() } END { flush() }' "$records/installed"
}
installed_versions() {
    package_sources | cut -f 1,3 | grep .
}
is_older() { # version, other version
    case $(apk version -t "$1" "$2") in '<') ;; = | '>') return 1 ;; *) return 2 ;; esac
}
newer_versions() { # a repository has no versions between
    cat "$work/pin-added"
}

applied_pins() {
    awk -v own="P:$pin_package" '/^P:/ { is_ours = $0 == own } is_ours && sub(/^D:/, "") { for (i = 1; i <= NF; i++) print $i }' "$records/installed" | sort
}
offline_apk() {
    apk --no-progress --no-network --wait 60 "$@" </dev/null
}
# Each transaction of apk also settles the rest of the world file, which is not this script's to do.
change_pins() { # arguments of apk
    offline_apk --simulate "$@" >"$work/pin-output" 2>&1
    if grep '^( *[0-9]*/[0-9]*) ' "$work/pin-output" | grep -v -F " $pin_package " >&2; then return 1; fi
    offline_apk "$@" >"$work/pin-output" 2>&1 # its exit code counts packages that were broken before
    return 0
}
apply_pins() {
    : >"$work/pin-wanted"
    while read -r name version; do # a hold sorts behind the versions of its package, and covers them
        earlier=$(sed -n "s/^!$name=//p" "$work/pin-wanted" | tail -n 1)
        case $version in
            =*) echo "$name$version" ;;
            *) if [ -z "$earlier" ] || is_older "$earlier" "$version"; then echo "!$name=$version"; fi ;;
        esac >>"$work/pin-wanted"
    done
    wanted=$(awk -F = '{ name = $1; sub(/^!/, "", name); last[name] = $0 } END { for (name in last) print last[name] }' "$work/pin-wanted" | sort)
    applied=$(applied_pins)
    [ "$wanted" != "$applied" ] || return 0
    [ -z "$applied" ] || change_pins del "$pin_package" || return
    # shellcheck disable=SC2086 # dependencies hold no blanks
    [ -z "$wanted" ] || change_pins add --virtual "$pin_package" $wanted
    [ "$wanted" != "$(applied_pins)" ] || return 0
    tail -n 3 "$work/pin-output" >&2
    # shellcheck disable=SC2086
    [ -z "$applied" ] || change_pins add --virtual "$pin_package" $applied
    return 1
}
obeyed_pins() {
    applied_pins >"$work/pin-applied"
    awk 'FILENAME == ARGV[1] { applied[$0] = 1; if (!/^!/) { sub(/=.*/, ""); held[$0] = 1 }; next }
        NF && (("!" $1 "=" $2) in applied || $1 in held)' "$work/pin-applied" -
}

# --- for patch scripts only

# apk has no option to ignore a part of the world file. So a dry run gets a copy of the system's state, and any other run
# removes the pins until it ends.
lift_pins() {
    [ -n "$(applied_pins)" ] && ! obeys_pins || return 0
    if $dry_run; then
        mkdir -p "$work/root/etc" "$work/root/lib/apk" "$work/root/var/cache/apk" && cp -a "$root/etc/apk" "$work/root/etc" &&
            cp -a "$records" "$work/root/lib/apk" && sed "/^$pin_package/d" "$root/etc/apk/world" >"$work/root/etc/apk/world" &&
            { [ ! -d "$root/lib/apk/repositories.d" ] || cp -a "$root/lib/apk/repositories.d" "$work/root/lib/apk"; } && return
        fail 100 "the state of apk could not be copied to /var/tmp."
    fi
    wait_for_lock
    trap '[ -n "$(applied_pins)" ] || rewrite_pins </dev/null >/dev/null 2>&1; tidy' EXIT
    change_pins del "$pin_package" 2>/dev/null || sed -i "/^$pin_package/d" "$root/etc/apk/world" # then the upgrade removes it
}
