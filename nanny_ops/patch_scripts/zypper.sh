#!/bin/sh
# Upgrade packages with zypper. POSIX sh: runs under dash, busybox ash and bash.
#
#   zypper.sh [--dry-run] [--exclude=a,b] [--only=a,b] [--security-only] [--dist-upgrade] [--autoremove]
#             [--conffiles=keep|hold-back] [--lock-timeout=SECONDS] [--repair] [--verbose]
#             [--restart-services] [--restart-except=a,b] [--restart-also=a,b] [--inventory=SHA256]
#             [--save-packages[=KIB]] [--save-seconds=N] [--downgrade=NAME=FROM=TO=SHA256,...] [--downgrade-step=NAME,...]
#
# --dist-upgrade is "zypper dup". Rolling distributions (Tumbleweed, Slowroll, MicroOS) support no other upgrade, so it
# is always used there, and --only is refused: dup takes no names. Exclusions are locks in a temporary file, in addition
# to the administrator's, which are kept and respected. A dry run keeps its indexes and logs in a temporary directory.
# zypper reports only the total size; package sizes are read from the indexes if a program to decompress them is
# installed. rpm always replaces a configuration file that is not marked noreplace, and saves the old one as *.rpmsave.
# A root managed by transactional-update is not changed.
self=zypper.sh
name_pattern='[A-Za-z0-9_][A-Za-z0-9_.+:-]*'
manager=zypper program=zypper
family='openSUSE Leap, Tumbleweed and Slowroll, and SUSE Linux Enterprise'
lock_words='system management is locked'
. "${0%/*}/common.sh"
. "${0%/*}/architectures.sh"
. "${0%/*}/proxy.sh"
. "${0%/*}/room.sh"
. "${0%/*}/next_boot.sh"
. "${0%/*}/boot_loader.sh"
. "${0%/*}/boot_devices.sh"
. "${0%/*}/boot_network.sh"
. "${0%/*}/boot_report.sh"
. "${0%/*}/loaded_code.sh"
. "${0%/*}/services.sh"
. "${0%/*}/inventory.sh"
. "${0%/*}/init_scripts.sh"
. "${0%/*}/profile.sh"
. "${0%/*}/node.sh"
. "${0%/*}/vendors.sh"
. "${0%/*}/runtime.sh"
. "${0%/*}/coverage.sh"
. "${0%/*}/unsupplied.sh"
. "${0%/*}/overwritten.sh"
. "${0%/*}/steps.sh"
. "${0%/*}/cause.sh"
. "${0%/*}/other_release.sh"
. "${0%/*}/rpm_packages.sh"
. "${0%/*}/rpm.sh"
. "${0%/*}/saved.sh"
. "${0%/*}/save.sh"
. "${0%/*}/downgrade.sh"
. "${0%/*}/pins.sh"
. "${0%/*}/recorded_pins.sh"
. "${0%/*}/originals.sh"
. "${0%/*}/rpm_downgrade.sh"
. "${0%/*}/zypper_pins.sh"
. "${0%/*}/zypper_downgrade.sh"
options "$@"
check_downgrade_option
begin suse opensuse sles
lock_files="$root/run/zypp.pid $root/var/run/zypp.pid $root/var/lib/rpm/.rpm.lock $root/usr/lib/sysimage/rpm/.rpm.lock"

rolling=false
case $distribution in
    opensuse-tumbleweed | opensuse-slowroll | opensuse-microos | aeon | kalpa) rolling=true ;;
esac
if $rolling && $only_given; then
    fail 2 "--only: a rolling distribution can only be upgraded as a whole."
fi

# A copy of the system's configuration names a locks file to which exclusions can be added.
configuration >"$work/system.conf"
{
    sed '/^[[:space:]]*locksfile\.path/d' "$work/system.conf"
    echo '[main]'
    echo "locksfile.path = $work/locks"
    if $dry_run; then echo "history.logfile = $work/log/history"; fi
} >"$work/zypp.conf"
ZYPP_CONF=$work/zypp.conf ZYPP_LOCK_TIMEOUT=0
export ZYPP_CONF ZYPP_LOCK_TIMEOUT
if $dry_run; then
    ZYPP_LOGFILE=$work/log/zypper.log
    export ZYPP_LOGFILE
fi

lock_out() { # print locks for the names on stdin, in the format of the locks file
    awk "$awk_plain_name"'{ print "\ntype: package\nmatch_type: glob\ncase_sensitive: on\nsolvable_name: " plain_name($0) "\n" }'
}
if obeys_pins && [ -e "$locks" ]; then cat "$locks"; else without_pins; fi >"$work/locks" || fail 100 "$locks cannot be read, so its locks are unknown."
sed -n 's/^solvable_name: *//p' "$work/locks" | tee "$work/held" >"$work/locked"
exclude_for_node
exclude_vendors
[ -n "$downgrades" ] || lock_out <"$work/exclude" >>"$work/locks"

zypper_() {
    if $dry_run; then set -- --cache-dir "$work/cache" "$@"; fi
    if [ -d "$work/repos" ]; then set -- --reposd-dir "$work/repos" "$@"; fi
    # shellcheck disable=SC2086 # a program and a number
    unlocked $time_limit zypper --xmlout --non-interactive "$@"
    informed "$?"
}
again=false renewed=false
# zypper's exit codes from 100 on are informational. Only 104 (a named package is no longer available) and 105 (ended by
# a signal) mean failure.
informed() {
    case $1 in
        103) if ! $renewed; then again=true renewed=true; fi ;; # zypper has upgraded itself, and leaves the rest to its new version
        105) echo 'error: zypper was ended by a signal' >>"$said.errors" ;;
        106) # a repository without a readable index was left out
            refresh_said | while read -r repository; do
                grep -q -x -F -e "$repository" "$work/missed" || echo "$repository"
            done >"$work/skipped-now"
            cat "$work/skipped-now" >>"$work/missed"
            why_missed <"$work/skipped-now" >"$work/skipped-why"
            report_missed "$work/skipped-why" ;;
        107) [ -n "$(failed_scripts "$said" "$said.errors")" ] || printf 'a package\t%%post script\tzypper does not report which\n' >>"$work/scripts" ;;
    esac
    case $1 in 100 | 101 | 102 | 103 | 106 | 107) return 0 ;; *) return "$1" ;; esac
}

# --- available updates -------------------------------------------------------------------------------------------------

attribute() { # awk: the value of an attribute of the element in $0
    # shellcheck disable=SC2016 # awk's own
    printf '%s' "$awk_plain_name$awk_full_name"'function attribute(name,    at, rest) {
        at = index($0, " " name "=\"")
        if (!at) return ""
        rest = substr($0, at + length(name) + 3)
        rest = substr(rest, 1, index(rest, "\"") - 1)
        gsub(/&lt;/, "<", rest); gsub(/&gt;/, ">", rest); gsub(/&quot;/, "\"", rest); gsub(/&apos;/, "\047", rest); gsub(/&amp;/, "\\&", rest)
        return rest
    }
    function full(arch) { return full_name(attribute("name"), arch) }
    '
}
elements() { # print an XML file with one element per line
    sed 's/></>\n</g' "$1"
}

refresh_said() { # repositories that could not be refreshed
    sed -n "s/.*Skipping repository .\{0,6\}'\{0,1\}\([^'<&]*\).* because of the above error.*/\1/p
        s/.*Repository &apos;\([^&]*\)&apos; is invalid.*/\1/p
        s/.*Repository '\([^']*\)' is invalid.*/\1/p" "$said" "$said.errors" | sed 's/^apos;//' | sort -u
}
why_missed() { # print each repository on stdin with the reason, found above the line that skips it
    while read -r repository; do
        why=$(awk -v name="$repository" '/Skipping repository/ { if (index($0, name)) printf "%s", text; text = ""; next }
            { text = text $0 "\n" }' "$said" | cause)
        printf '%s\t%s\n' "$repository" "$why"
    done
}
disable_repositories() { # file of aliases or names; they are disabled in a copy of the list
    cat "$1" >>"$work/disabled"
    mkdir -p "$work/repos"
    for file in "$root"/etc/zypp/repos.d/*.repo; do
        awk 'FILENAME == ARGV[1] { disabled[$0] = 1; next }
            function out(    i) { for (i = 1; i <= n; i++) if (!(off && line[i] ~ /^enabled *=/)) print line[i]
                if (off) print "enabled=0"
                n = 0; off = 0 }
            /^\[/ { out(); alias = $0; gsub(/[][]/, "", alias); if (alias in disabled) off = 1 }
            /^name *=/ { name = $0; sub(/^name *= */, "", name); if (name in disabled) off = 1 }
            { line[++n] = $0 }
            END { out() }' "$work/disabled" "$file" >"$work/repos/${file##*/}"
    done
}
refresh_all() {
    zypper_ refresh
    code=$?
    refresh_said >"$work/missed"
    why_missed <"$work/missed" >"$work/missed-why"
    report_missed "$work/missed-why"
    if [ "$code" -ne 0 ]; then
        if grep -q -E 'Could not refresh the repositories|All services have been refreshed|No repositories' "$said" "$said.errors" || [ ! -s "$work/missed" ]; then
            fail_refresh "the package indexes could not be refreshed$(describe_cause "$said" "$said.errors")."
        fi
    fi
    # zypper does nothing while any repository lacks an index.
    if [ -n "$incomplete" ]; then disable_repositories "$work/missed"; fi
}

list_offered() { # all packages with a newer version, including uninstallable ones: name, old, new, repository
    zypper_ --no-refresh list-updates --all || fail 100 "zypper cannot list updates$(describe_cause "$said" "$said.errors")."
    elements "$said" | awk -v OFS='\t' "$(attribute)"'/^<update .*kind="package"/ {
            printf "%s%s\t%s\t%s\t", end, full(attribute("arch")), attribute("edition-old"), attribute("edition"); end = "\n" }
        /^ *<source / && end != "" { printf "%s", attribute("alias") }
        END { printf "%s", end }' >"$work/offered"
}
updates_by_repository() {
    cut -f 1,3,4 "$work/offered"
}
list_release_offers() { # package
    # By default zypper prints the names of repositories, which are not unique and can contain variables.
    printf '[main]\nshowAlias = true\n' >"$work/zypper.conf"
    zypper_ --config "$work/zypper.conf" --no-refresh search --details --match-exact --type package "$1" ||
        fail 100 "zypper cannot list the versions of $1$(describe_cause "$said" "$said.errors")."
    elements "$said" | awk -v OFS='\t' "$(attribute)"'/^<solvable / && attribute("repository") !~ /^(\(System Packages\)|@System)$/ {
        print attribute("edition"), attribute("repository") }' >"$work/release-offers"
}
# The history names the repository of each package. The status "i+" would not do as the mark, since a lock hides it.
report_lost_sources() {
    [ -z "$incomplete" ] && [ ! -d "$work/repos" ] || return 0
    zypper_ --no-refresh packages --orphaned || { sources_unread && return; }
    for file in "$marks" "$root"/var/log/zypp/history*; do
        case $file in *.xz) xz -d -c "$file" ;; *.gz) gzip -d -c "$file" ;; *) cat "$file" ;; esac
    done 2>/dev/null | awk -F '|' -v OFS='\t' "$awk_leftover"'FILENAME == ARGV[1] { held[$1] = 1; next }
        FILENAME != ARGV[3] { if (NF == 1) automatic[$1] = 1; else if ($2 == "install" && $7 !~ /^_tmpRPMcache_|^$/) had[$3] = 1; next }
        /^i/ && gsub(/ /, "") && !is_leftover($3, $3 in automatic) { print $3, (($3 in had) && !($3 in held) ? "lost" : "") }
    ' "$work/held" - "$said" >"$work/unsupplied"
    report_unsupplied "$work/unsupplied" 'zypper addlock PACKAGE'
}
cannot_list_patches() {
    fail 100 "zypper cannot list patches$(describe_cause "$said" "$said.errors")."
}
list_updates() { # writes $work/available
    list_offered
    keep_release /etc/zypp/repos.d /etc/zypp/vars.d/releasever
    report_lost_sources

    # Which repositories publish patches at all.
    zypper_ --no-refresh patches || cannot_list_patches
    awk -F '|' '/\|/ && $3 !~ /Category/ { gsub(/^ +| +$/, "", $1); print $1 }' "$said" | sort -u >"$work/telling"
    has_security=false
    if [ -s "$work/telling" ]; then has_security=true; fi
    require_advisories

    # The packages of needed security patches: a patch conflicts with the versions that it replaces.
    zypper_ --no-refresh list-patches --category security || cannot_list_patches
    elements "$said" | awk "$(attribute)"'/^<update .*kind="patch"/ && attribute("category") == "security" { print attribute("name") }' |
        sort -u >"$work/patches"
    : >"$work/security"
    if [ -s "$work/patches" ]; then
        # shellcheck disable=SC2046 # a patch's name holds no blank
        zypper_ --no-refresh info --type patch $(cat "$work/patches") || cannot_list_patches
        awk "$awk_plain_name"'{ for (i = 2; i <= NF; i++) if ($i == "<" || $i == "&lt;") print plain_name($(i - 1)) }' "$said" |
            sort -u >"$work/security"
    fi
    marked "$work/offered" >"$work/available"
}

# --- the plan ----------------------------------------------------------------------------------------------------------

# The transaction of a dry run: name, old, new, repository, architecture.
summary() {
    elements "$said" | awk -v OFS='\t' "$(attribute)"'
        /^<(to-[a-z-]+)/ { part = $1; sub(/^</, "", part); sub(/>.*/, "", part); next }
        /^<\/to-/ { part = ""; next }
        /^<solvable .*type="package"/ && part ~ /^to-(upgrade|install|downgrade|change-arch|reinstall|upgrade-change-arch|downgrade-change-arch)$/ {
            print full(attribute("arch")), attribute("edition-old"), attribute("edition"), attribute("repository"), attribute("arch") }
        /^<solvable .*type="package"/ && part == "to-remove" { print full(attribute("arch")), attribute("edition"), "", "", attribute("arch") }'
}

plan() { # file, command, arguments
    into=$1 command=$2
    shift 2
    until zypper_ --no-refresh "$command" --dry-run "$@"; do
        stay_too && lock_out <"$work/more" >>"$work/locks" && continue
        cat "$said" "$said.errors" >&2
        fail 100 "zypper cannot plan this upgrade$(describe_cause "$said" "$said.errors")."
    done
    summary >"$into"
}

# A repository may appear by name or by alias; if it publishes no patches, its packages' status is unknown.
marked() { # file
    awk -F '\t' -v OFS='\t' -v classified="$has_security" "$awk_plain_name"'FILENAME == ARGV[1] { secure[$1] = 1; next }
        FILENAME == ARGV[2] { telling[$1] = 1; next }
        { $5 = plain_name($1) in secure ? "true" : (classified == "true" && $4 in telling ? "false" : "null"); $6 = ""; print }
    ' "$work/security" "$work/telling" "$1" | sort -u
}

unpacked() { # file
    case $1 in
        *.gz) gzip -dc "$1" ;;
        *.zst) zstd -dcq "$1" ;;
        *.xz) xz -dc "$1" ;;
        *.xml) cat "$1" ;;
    esac 2>/dev/null
}
# Add to a plan how many bytes each package downloads.
add_sizes() {
    indexes=$root/var/cache/zypp/raw
    if $dry_run; then indexes=$work/cache/raw; fi
    for index in "$indexes"/*/repodata/*primary.xml*; do unpacked "$index"; done |
        awk -v OFS='\t' "$(attribute)"'FILENAME == ARGV[1] { wanted[plain_name($1)] = 1; next }
            /^ *<name>/ { name = $0; gsub(/^ *<name>|<.*/, "", name); if (!(name in wanted)) name = "" }
            name == "" { next }
            /^ *<arch>/ { arch = $0; gsub(/^ *<arch>|<.*/, "", arch) }
            /^ *<version / { version = attribute("ver") "-" attribute("rel"); epoch = attribute("epoch")
                if (epoch > 0) version = epoch ":" version }
            /^ *<size / { print full_name(name, arch), version, attribute("package"); name = "" }
        ' "$work/plan" - >"$work/sizes"
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { size[$1 FS $2] = $3; next } { $6 = size[$1 FS $3]; print }' \
        "$work/sizes" "$work/plan" >"$work/both" && mv "$work/both" "$work/plan"
}

after() {
    zypper --non-interactive needs-rebooting >"$said" 2>"$said.errors" </dev/null
    case $? in
        0) tool_says=false ;;
        102)
            tool_says=true
            rpm -q --whatprovides 'installhint(reboot-needed)' --qf '%{NAME}\n' 2>/dev/null | grep -v ' ' | sort -u >"$work/reasons"
            if [ ! -s "$work/reasons" ]; then echo 'zypper reports it' >"$work/reasons"; fi ;;
    esac
}

[ -z "$downgrades" ] || run_downgrade
check_interrupted
tidy_saved
refresh_all
list_updates

verb=update
if $dist_upgrade || $rolling; then verb=dist-upgrade; fi
# Repeat the default of zypp.conf explicitly: packages never change their vendor automatically.
if [ "$verb" = dist-upgrade ]; then same_vendor=--no-allow-vendor-change; else same_vendor=; fi
plan "$work/all" "$verb" ${same_vendor:+"$same_vendor"}

if [ "$conffiles" = hold-back ]; then
    awk -F '\t' '$2 != "" && $3 != "" { print $1 }' "$work/all" | rpm_modified >"$work/modified"
    if [ -s "$work/modified" ]; then
        lock_out <"$work/modified" >>"$work/locks"
        plan "$work/all" "$verb" ${same_vendor:+"$same_vendor"}
    fi
fi

full=true
if $only_given || $security_only; then full=false; fi
set --
if $full; then
    marked "$work/all" >"$work/plan"
else
    marked "$work/all" >"$work/marked"
    choose "$work/marked"
    while IFS="$tab" read -r name version; do set -- "$@" "$name=$version"; done <"$work/chosen"
    if [ $# -gt 0 ]; then
        plan "$work/chosen-plan" install --no-recommends "$@"
        marked "$work/chosen-plan" >"$work/plan"
    fi
fi

if [ -s "$work/plan" ]; then add_sizes; fi

if $autoremove; then
    zypper_ --no-refresh packages --unneeded
    awk -F '|' '/^i/ { gsub(/ /, ""); print $3 "\t" $4 "\t\t\t\t" }' "$said" | sort -u >"$work/removals"
    plan_removals
fi

leave

upgrade() {
    result=0
    if $full; then
        zypper_ --no-refresh "$verb" ${same_vendor:+"$same_vendor"} || result=$?
    elif [ $# -gt 0 ]; then
        zypper_ --no-refresh install --no-recommends "$@" || result=$?
    fi
}
perform() {
    ! $keeps_downloads || download_ahead
    upgrade "$@"
    while $again || others_can_go; do
        if $again; then again=false && cat "$said"; else lock_out <"$work/more" >>"$work/locks"; fi
        failed_scripts "$said" >>"$work/scripts"
        count=$#
        while [ "$count" -gt 0 ]; do # zypper does nothing at all where one of the names is locked
            name=${1%%=*}
            if ! grep -q -x -F -e "$name" -e "${name%.*}" "$work/without"; then set -- "$@" "$1"; fi
            shift
            count=$((count - 1))
        done
        upgrade "$@"
    done
    remove_unneeded zypper_ --no-refresh remove
    return "$result"
}
carry_out "$@"
