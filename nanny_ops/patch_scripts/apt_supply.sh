# shellcheck shell=sh disable=SC2034,SC2154
# Name the repositories that this system lacks. apt-get reports no error for those: it only finds no updates.

# From $work/policy, which read_versions has written: a line "repository" for each index, with origin, codename, URI and
# suite; and a line "offer" for each index that has a version of an installed package, with origin, codename and name.
supply() {
    awk -v OFS='\t' "$awk_policy"'
        row == "index" { uri = $2; suite = $3; sub(/\/.*/, "", suite); if (file !~ /^\//) about[file] = OFS }
        # aptly keeps the origin of what it publishes, but may have merged suites. Its label is the prefix and the suite.
        function origin(    label) { label = value("l"); return sub(/^[^ ]+ /, "", label) && label == suite ? "" : value("o") }
        row == "release" && (file in about) { about[file] = origin() OFS value("n"); print "repository", about[file], uri, suite }
        row == "offer" && (file in about) { print "offer", about[file], package }' "${whole_policy:-$work/policy}"
}
offers_base_system() { # whether the sources in use do
    (whole_policy='' && supply) | grep -q -E "^offer$tab.*$tab(base-files|libc6|dpkg)\$"
}
is_installed() { # extended regular expression for names
    cut -f 1 "$work/before" | grep -q -x -E "$1"
}
# A repository that could not be refreshed is reported as that, and may be the one that seems to be missing.
may_have_failed() { # extended regular expression for its address
    $view_lost || { [ -s "$work/dead" ] && sed 's/ (.*//' "$work/dead" | grep -q -E "$1"; }
}
lacks_repository=false
lacks() { # name, sentence
    lacks_repository=true
    caution repository_missing "$1" '' "$2"
}
# A later release that has updates is reported by stay_on_release.
lacks_own_release() { # codename that it has instead, name, sentence
    case ", ${other_releases:-}, " in *", $1, "*) ;; *) lacks "$2" "$3" ;; esac
}
# The files whose sources have a suite of another release, after " in "; nothing if none is known.
files_with() { # codename, extended regular expression for the address
    configured_sources | awk -F '\t' -v suite="$1" -v address="$2" 'index($3, suite) == 1 && $2 ~ address && !seen[$1]++ { print $1 }' |
        join ', ' | sed 's/^./ in &/'
}

# Debian has Ceph too, in an older version that never replaces the one of Proxmox.
check_product() { # name, its part of an address, packages that only its repository has, remedy
    is_installed "$3" && ! may_have_failed "$2" || return 0
    awk -F '\t' -v names="^($3)\$" '$1 == "offer" && $4 ~ names && $2 != "Debian"' "$work/supply" >"$work/offers"
    if [ ! -s "$work/offers" ]; then
        lacks "$1" "No repository of $1 is enabled, so it gets no updates. $4"
    elif other=$(awk -F '\t' -v own="$codename" '$2 != "Proxmox" || $3 == "" || $3 == own || own == "" { exit 1 } NR == 1 { print $3 }' "$work/offers"); then
        lacks_own_release "$other" "$1" "The repository of $1 is for $other, but this system runs $codename. Change its suite$(files_with "$other" "$2") to $codename."
    fi
}
how_to_add() { # product in an address, page of its web interface
    echo "Enable $1-enterprise if you have a subscription, or else $1-no-subscription, under $2."
}
check_products() {
    if is_installed 'pve-manager|proxmox-ve'; then
        check_product 'Proxmox VE' pve 'pve-manager|proxmox-ve|pve-container|qemu-server|pve-qemu-kvm' "$(how_to_add pve 'Updates > Repositories')"
        check_product Ceph ceph 'ceph-(mon|osd|mgr|mds)' 'Add that of the installed release of Ceph under Updates > Repositories.'
    fi
    check_product 'Proxmox Backup Server' pbs proxmox-backup-server "$(how_to_add pbs 'Administration > Repositories')"
    check_product 'Proxmox Mail Gateway' pmg 'pmg-api|proxmox-mailgateway(-container)?' "$(how_to_add pmg 'Administration > Repositories')"
    check_product 'Proxmox Datacenter Manager' pdm proxmox-datacenter-manager "$(how_to_add pdm 'Administration > Repositories')"
}

# A private mirror may have any origin and suite, so it is known by the base packages. A system with only local
# repositories is taken to be offline on purpose.
check_distribution() { # origin
    awk -F '\t' -v origin="$1" '$1 == "repository" && $2 == origin && $4 !~ /^cdrom:/' "$work/supply" >"$work/offers"
    if [ ! -s "$work/offers" ]; then
        grep -q -E "^repository$tab.*$tab(https?|cdrom):" "$work/supply" || return 0
        if ! grep -q -E "^repository$tab.*${tab}https?:" "$work/supply" || ! grep -q -E "^offer$tab.*$tab(base-files|libc6|dpkg)\$" "$work/supply"; then
            lacks "$1" "No repository of $1 is enabled, so the system itself gets no updates: $(own_sources_advice)."
        fi
    elif other=$(awk -F '\t' -v own="$codename" '$3 == "" || index($5, $3) != 1 || index($3, own) == 1 { exit 1 } NR == 1 { print $3 }' "$work/offers"); then
        other=${other%%-*}
        lacks_own_release "$other" "$1" "The repositories of $1 are for $other, but this system runs $codename. Change their suites$(files_with "$other" .) to $codename."
    elif ! $has_security; then
        check_security "$1"
    fi
}
check_security() { # origin
    ! grep -q -E '/(archive\.debian\.org|old-releases\.ubuntu\.com)/' "$work/offers" || return 0 # its support has ended
    # Ubuntu copies its security updates to the suite -updates. Debian before 11 gets none any more.
    case $1:$(release VERSION_ID) in
        Ubuntu:*) ! grep -q -e '-updates$' "$work/offers" && host=security.ubuntu.com/ubuntu ;;
        Debian:? | Debian:10) false ;;
        *) host=security.debian.org/debian-security ;;
    esac || return 0
    file=$(configured_sources | awk -F '\t' -v own="$codename" '$3 == own && $2 ~ /\/(debian|ubuntu)$/ && $1 ~ /\/(sources\.list|debian\.[a-z]*|ubuntu\.[a-z]*)$/ { print $1; exit }')
    lacks "$1 security" "The security repository of $1 is not enabled, so security updates come late or never. Add http://$host with the suite $codename-security${file:+ to $file}."
}

report_missing_repositories() {
    grep -q -s '^Package files:' "$work/policy" || return 0 # read_versions has said why
    codename=$(release VERSION_CODENAME)
    supply >"$work/supply"
    check_products
    # Debian's testing and unstable have no version, and no security repository.
    [ -n "$codename" ] && [ -n "$(release VERSION_ID)" ] && ! may_have_failed 'debian\.org|ubuntu\.com|security|/(debian|ubuntu) ' || return 0
    case $(release ID) in
        debian) check_distribution Debian ;;
        ubuntu) check_distribution Ubuntu ;;
    esac
}
