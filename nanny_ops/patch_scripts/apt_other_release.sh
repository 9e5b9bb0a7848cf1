# shellcheck shell=sh disable=SC2034,SC2154
# Keep a patch on the installed release: find the sources of a later release, hide their indexes from apt, and report them.
# The same goes for the major release of Ceph, whose daemons cannot be downgraded and must be upgraded in a fixed order.
#
# A pin would not do, since the administrator's own pins may outrank it. The sources of an earlier release stay in use:
# a patch downgrades nothing, so they cannot move the system.

# The releases of each distribution, the oldest first. A release that is not listed yet is recognized by its packages.
release_names='jessie stretch buster bullseye bookworm trixie forky duke sid experimental
xenial bionic focal jammy kinetic lunar mantic noble oracular plucky questing resolute
ascii beowulf chimaera daedalus excalibur freia ceres'
# Clients alone, which every node has, may follow any release of Ceph.
ceph_daemons='ceph-(mon|osd|mgr|mds)|radosgw'
own_lists='' whole_policy='' other_releases='' release_unknown=''

# Whether this system has releases. Debian's testing has no version, and a derivative such as Kali may be rolling.
has_releases() {
    case $(release ID) in
        debian | devuan | raspbian | ubuntu) [ -n "$(release VERSION_ID)" ] ;;
        *) [ -n "$(release UBUNTU_CODENAME)$(release DEBIAN_CODENAME)" ] ;;
    esac || return 1
    case $(release PRETTY_NAME) in *'development branch'*) return 1 ;; esac
}
own_release() { # the codename of the distribution that this system is, or is derived from
    for key in UBUNTU_CODENAME DEBIAN_CODENAME VERSION_CODENAME; do release "$key" && echo; done | awk 'NF { print $1; exit }'
}

# From $work/policy, a line for each index of a later release: its description, URI, suite, release, "offers" if apt
# would install an update from it, and a package which shows that an upgrade to that release was begun.
#
# An index belongs to a later release if its codename says so and it is the distribution's own, or if it has a later
# series of base-files, libc6 or a Proxmox product. The second rule finds private mirrors, and an upgrade that has
# already replaced /etc/os-release. A vendor may name its suites as it likes.
#
# Any other index with a later major version of an installed Ceph daemon has the release "Ceph N". That says nothing
# about the other repositories of its vendor, which have the same codename.
later_indexes() {
    awk -v OFS='\t' -v own="$(own_release)" -v names="$(echo "$release_names" | tr '\n' ,)" -v products="^($products)\$" -v product="$product" \
        -v daemons="^($ceph_daemons)(:|\$)" "$awk_policy"'
        # The part of a version that no update within a release changes; empty for other packages.
        function series(version) {
            sub(/^[0-9]+:/, "", version)
            if (name == "libc6") match(version, /^2\.[0-9][0-9]+/)
            else if (name == "base-files" && version ~ /-/) return "" # rebuilt with a vendor number in front, as by Armbian
            else if (name == "base-files") match(version, /^[0-9.]+ubuntu/) || match(version, /^[0-9]+/)
            else if (name ~ products) match(version, /^[1-9][0-9]*\./)
            else return ""
            return RSTART ? substr(version, 1, RLENGTH) : ""
        }
        function major(version) { sub(/^[0-9]+:/, "", version); sub(/[^0-9].*/, "", version); return version + 0 }
        # A version that apt ranks below the installed release, as in backports, is never chosen, so its index stays in use.
        function find_later_ceph(    i, j, list, own_major, best) {
            own_major = major(version[installed]); best = priority[installed]
            for (i = 1; i < installed; i++) if (major(version[i]) == own_major && priority[i] > best) best = priority[i]
            for (i = 1; i < installed; i++) if (major(version[i]) > own_major && priority[i] >= best)
                for (j = split(from[i], list, " "); j > 0; j--) ceph[uri[list[j]], suite[list[j]]] = "Ceph " major(version[i])
        }
        function close_package(    i, j, list, count, line) {
            if (installed && name ~ daemons) find_later_ceph()
            line = installed ? series(version[installed]) : ""
            for (i = 1; installed && i <= n; i++) {
                count = split(from[i], list, " ")
                for (j = 1; j <= count; j++) {
                    if (i < installed && version[i] == candidate) offers[list[j]] = offers[list[j]] " " (updates + 1)
                    if (i == installed && name == "base-files" && codename[list[j]] ~ /^(sid|ceres)$/) on_unstable = 1
                    if (line == "" || series(version[i]) == "") continue
                    if (series(version[i]) == line) same[list[j], name] = present[name] = version[installed]
                    else if (i < installed) { shown[list[j]] = name " " version[installed]; if (name == "base-files") has_base = 1 }
                }
            }
            updates++; n = installed = 0
        }
        function related(one, other) {
            return codename[one] != "" && codename[one] == codename[other] && (official[one] && official[other] || site[one] == site[other])
        }
        BEGIN {
            families = split(names, family, ",")
            for (i = 1; i <= families; i++) {
                count = split(family[i], member, " "); passed = 0
                for (j = 1; j <= count; j++) { if (passed) after[member[j]] = 1; if (member[j] == own) passed = 1 }
            }
        }
        row == "index" {
            number[file] = ++last; described[last] = file; uri[last] = site[last] = $2; suite[last] = $3
            if ($4 != "Packages") sub(/\/[^\/]*$/, "", suite[last]) # the component
            sub(/^[^\/]*\/\//, "", site[last]); sub(/\/.*/, "", site[last])
        }
        row == "release" {
            codename[last] = value("n") == "" ? value("a") : value("n")
            pocket = codename[last] ~ /-(security|updates)$/; sub(/[-\/].*/, "", codename[last])
            official[last] = value("o") ~ /^(Debian|Ubuntu|Devuan|Raspbian)( Backports)?$/ || value("o") == "Proxmox" && product != ""
            if ((codename[last] in after) && (official[last] || pocket)) later[last] = 1
            if (codename[last] == own && official[last]) has_own = 1
        }
        row == "package" { close_package(); name = package }
        $1 == "Candidate:" { candidate = $2 "" }
        row == "version" { version[++n] = listed; priority[n] = rank; from[n] = ""; if (is_installed) installed = n }
        row == "offer" && file !~ /^\// && (file in number) { from[n] = from[n] " " number[file] }
        END {
            close_package()
            if (on_unstable && !has_own) exit # during a freeze, unstable has the version of the coming release
            for (i in shown) { later[i] = 1; for (j = 1; j <= last; j++) if (related(i, j)) later[j] = 1 }
            for (i in later) for (j = 1; j <= last; j++) if (uri[i] == uri[j] && suite[i] == suite[j]) component[j] = 1
            for (i = 1; i <= last; i++) if (!(i in component) && ((uri[i], suite[i]) in ceph)) { component[i] = 1; codename[i] = ceph[uri[i], suite[i]] }
            for (i = 1; i <= last; i++) if (!(i in component)) { # what the remaining sources offer too
                count = split(offers[i], list, " ")
                for (j = 1; j <= count; j++) supplied[list[j]] = 1
                for (name in present) if ((i, name) in same) usual[name] = 1
            }
            for (i = 1; i <= last; i++) if (i in component) {
                count = split(offers[i], list, " "); wanted = begun = ""
                for (j = 1; j <= count; j++) if (!(list[j] in supplied)) wanted = "offers"
                for (name in present) if (((i, name) in same) && !(name in usual) && name != "base-files") begun = name " " present[name]
                if (codename[i] == own) begun = (i in shown) && !has_base ? shown[i] : ""
                if (codename[i] == own && has_base) codename[i] = "" # a mirror whose name is wrong
                print described[i], uri[i], suite[i], (codename[i] == "" ? "another release" : codename[i]), wanted, begun
            }
        }' "$work/policy"
}

# Give apt a directory with all indexes but those in $work/later. The refreshed directory stays whole for the next run.
hide_later_indexes() {
    repositories >"$work/repositories"
    # shellcheck disable=SC2016 # these are apt's
    apt-get -c "$work/plain.conf" indextargets --format '$(FILENAME) $(DESCRIPTION)' </dev/null | awk -F '\t' '
        FILENAME == ARGV[1] { later[$1] = 1; next } FILENAME == ARGV[2] { prefixes[$2] = 1; next }
        { file = $0; sub(/ .*/, "", file) }
        substr($0, length(file) + 2) in later {
            sub(/.*\//, "", file); best = ""
            for (one in prefixes) if (index(file, one) == 1 && length(one) > length(best)) best = one
            print "\t" best
        }' "$work/later" "$work/repositories" - >"$work/hidden"
    own_lists=$work/own-lists
    mkdir -p "$own_lists/partial" && link_indexes "$lists" "$own_lists" && leave_out "$work/hidden" "$own_lists"
    # The comment keeps the remembered answers apart from those for all indexes.
    printf '%s\n' '// Without the sources of later releases.' "Dir::State::lists \"$own_lists\";" 'Dir::Cache::srcpkgcache "";' \
        "Dir::Cache::pkgcache \"$work/cache/own.bin\";" | tee -a "$work/plain.conf" >>"$work/apt.conf"
    # apt refuses to work if the default release is one of the hidden ones.
    policy >/dev/null 2>&1 || echo 'APT::Default-Release "";' | tee -a "$work/plain.conf" >>"$work/apt.conf"
    whole_policy=$work/whole-policy
    mv "$work/policy" "$whole_policy"
    read_policy && ! cut -f 1 "$work/later" | sed 's/^/ /' | grep -q -F -f - "$work/policy" && return
    fail 100 "the sources offer another release, and could not be left out$(describe_cause "$work/errors"). Nothing was installed."
}

# apt refuses a source such as "stable" once its codename changes. Print those in $work/dead that now have a later
# release, in the form of later_indexes.
refused_releases() {
    [ -s "$work/dead" ] || return 0
    sed -n "s/^\([^ ]*\) \([^ ]*\) (.*Codename changed from $(own_release)[^ ]* to \([a-z]*\).*$tab\(.*\)${tab}refused\$/\1 \2 \3 \4/p" "$work/dead" |
        while read -r uri suite codename begins; do
            [ "$codename" != "$(own_release)" ] || continue
            grep -q -s -x -E 'Origin: (Debian|Ubuntu|Devuan|Raspbian)( Backports)?' "$system_lists$begins"*Release || continue
            printf '%s\t%s\t%s\t%s\toffers\t\n' "$uri $suite" "$uri" "$suite" "$codename"
        done
}

# Print the sources in a file of later_indexes as "SUITE, SUITE in FILE; ...". A suite without packages has no index, so
# the suites of the same address and release are added.
name_later_sources() { # file
    configured_sources | awk -F '\t' 'function key(uri, suite) { sub(/\/+$/, "", uri); sub(/^file:\/+/, "file:/", uri); sub(/-.*/, "", suite); return uri " " suite }
        function add(place, suite) {
            if (seen[place, suite]++) return
            if (place in suites) suites[place] = suites[place] ", " suite
            else { order[++count] = place; suites[place] = suite }
        }
        FILENAME == ARGV[1] { uri[++last] = $2; suite[last] = $3; later[key($2, $3)] = 1; next }
        key($2, $3) in later { found[key($2, $3)] = 1; add("in " $1, $3 ~ /\/$/ ? $2 " " $3 : $3) }
        END {
            for (i = 1; i <= last; i++) if (!(key(uri[i], suite[i]) in found)) add("of " uri[i], suite[i])
            for (i = 1; i <= count && i <= 5; i++) printf "%s%s %s", (i > 1 ? "; " : ""), suites[order[i]], order[i]
            if (count > 5) printf "; and %d more files", count - 5
        }' "$1" -
}
how_to_upgrade() {
    if [ -n "$product" ]; then
        echo "follow Proxmox's upgrade guide for the next major version"
        return
    fi
    case $(release ID):$(release VERSION_ID) in
        debian:12) echo "follow Debian's release notes; for a guest, restore the sources and run 'nanny-ops release-upgrade run GUEST'" ;;
        ubuntu:*) echo "restore the sources and run 'do-release-upgrade'" ;;
        *) echo "follow the release notes of the distribution" ;;
    esac
}
releases_in() { # file of later_indexes
    cut -f 4 "$1" | sort -u | join ', '
}
report_later_ceph() { # file of later_indexes
    text="A patch does not upgrade Ceph to another major release, which cannot be undone."
    text="$text Nothing is installed from these sources of $(releases_in "$1"): $(name_later_sources "$1")."
    text="$text To stay on the installed release, which 'ceph --version' shows, use only its repository."
    caution other_release "$(releases_in "$1")" '' "$text To upgrade, follow the upgrade guide for that release of Ceph."
}
report_later_sources() { # file of later_indexes
    offered=$(releases_in "$1")
    own=$(own_release)
    begun=$(cut -f 6 "$1" | grep -m 1 .)
    text="Nothing is installed from these sources: $(name_later_sources "$1")."
    if [ -z "$begun" ]; then
        text="This system runs ${own:=an earlier release}, and a patch does not upgrade it to another release. $text"
        text="$text To stay on $own, change these suites back to $own, or disable the sources. To upgrade, $(how_to_upgrade)."
    else
        text="This system is partly upgraded to another release ($begun is installed), and a patch does not finish that upgrade. $text"
        if [ -n "$product" ]; then guide="Proxmox's upgrade guide"; else guide='the release notes of the distribution'; fi
        text="$text To finish the upgrade, follow $guide."
        text="$text To go back, restore a backup: changing the sources downgrades nothing."
        ! is_installed pve-manager ||
            caution next_boot "$offered" '' "The upgrade to $offered is unfinished. Finish it by hand before the next reboot."
    fi
    caution other_release "$offered" '' "$text"
}

# Call after the refresh, and before apt installs anything. A source from which apt would take no update, such as
# testing with a low pin, is hidden without a warning.
stay_on_release() {
    has_releases || return 0
    if ! read_policy; then
        release_unknown="apt-cache cannot list versions, so the release of the updates is unknown$(describe_cause "$work/errors"). Nothing was installed."
        return
    fi
    later_indexes >"$work/later"
    refused_releases >"$work/refused-later"
    if [ -s "$work/later" ]; then hide_later_indexes; fi
    if [ -s "$work/refused-later" ]; then # to accept the change is no remedy
        partly=$(printf '%s\n' "$partly" | sed "s/\(Codename changed from $(own_release)[^;]*\); to accept that: [^)]*/\1/g")
    fi
    awk -F '\t' 'NR == FNR { if ($5 != "") offers[$4] = 1; next } $4 in offers' "$work/later" "$work/later" |
        cat - "$work/refused-later" >"$work/reported-later"
    other_releases=$(releases_in "$work/reported-later")
    if grep -v "${tab}Ceph [0-9]*$tab" "$work/reported-later" >"$work/later-system"; then report_later_sources "$work/later-system"; fi
    if grep "${tab}Ceph [0-9]*$tab" "$work/reported-later" >"$work/later-ceph"; then report_later_ceph "$work/later-ceph"; fi
}
