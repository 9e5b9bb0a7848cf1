#!/bin/sh
# Upgrade packages with dnf, 4 or 5. POSIX sh: runs under dash, busybox ash and bash.
#
#   dnf.sh [--dry-run] [--exclude=a,b] [--only=a,b] [--security-only] [--dist-upgrade] [--autoremove]
#          [--conffiles=keep|hold-back] [--lock-timeout=SECONDS] [--repair] [--verbose]
#          [--restart-services] [--restart-except=a,b] [--restart-also=a,b] [--inventory=SHA256]
#          [--versions=a=1,b=2] [--untested=a,b] [--if-gone=RULE] [--if-untested=RULE]
#          [--save-packages[=KIB]] [--save-seconds=N] [--downgrade=NAME=FROM=TO=SHA256,...] [--downgrade-step=NAME,...]
#
# --dist-upgrade is dnf's distro-sync: every package gets the repositories' version, even if that needs removals or
# downgrades. A dry run keeps its indexes, logs and history in a temporary directory. Exclusions are options of one
# call; the administrator's version locks are kept and respected. rpm always replaces a configuration file that is not
# marked noreplace, and saves the old one as *.rpmsave.
self=dnf.sh
name_pattern='[A-Za-z0-9_][A-Za-z0-9_.+:-]*'
manager=dnf program=dnf
family='Fedora, and RHEL, CentOS, AlmaLinux, Rocky and Oracle Linux from version 8 on'
lock_words='another copy is running|waiting for process with pid|failed to obtain .*lock'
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
. "${0%/*}/versions.sh"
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
. "${0%/*}/dnf_pins.sh"
. "${0%/*}/dnf_downgrade.sh"
options "$@"
check_downgrade_option
version=$(release VERSION_ID)
case $distribution:${version%%.*} in
    rhel:[67] | centos:[67] | ol:[67] | scientific:[67] | cloudlinux:[67] | amzn:*)
        wrong_system ;;
esac
begin fedora rhel centos
lock_files="$root/var/lib/dnf/rpmdb_lock.pid $root/var/cache/dnf/metadata_lock.pid $root/run/dnf/rpmtransaction.lock"
lock_files="$lock_files $root/var/lib/rpm/.rpm.lock $root/usr/lib/sysimage/rpm/.rpm.lock"

COLUMNS=1000 # dnf5 folds its table at this width, in the middle of words
export COLUMNS

dnf_() { # dnf with the common options; the private folders of a dry run are in $private
    if $none_enabled; then no_output && return; fi
    # shellcheck disable=SC2086 # options without blanks, as dnf itself splits them
    set -- $time_limit dnf -y $unpinned $private --nobest "--setopt=*.skip_if_unavailable=$skip" $disabled $exclusions "$@"
    ! $is_cached || set -- "$@" --cacheonly
    $five || set -- "$@" --setopt=exit_on_lock=True
    unlocked "$@"
}
dnf_labels() { # file of names and versions; prints them as arguments of dnf
    awk -F '\t' "$awk_plain_name"'{ name = plain_name($1); print name "-" ($2 ~ /:/ ? "" : "0:") $2 substr($1, length(name) + 1) }' "$1"
}
# dnf5 does not say which repository it skips, so it must skip none by itself; those that fail are in $disabled.
if $five; then skip=False; else skip=True; fi
disabled='' none_enabled=false
exclude_for_node
exclude_vendors
exclude_by_option

unpinned=''
if obeys_pins && [ -e "$dnf_conf" ]; then cat "$dnf_conf"; else without_pins; fi >"$work/dnf.conf" || fail 100 "$dnf_conf cannot be read, so its exclusions are unknown."
if grep -q -s '^# BEGIN nanny-ops' "$dnf_conf"; then unpinned=--config=$work/dnf.conf; fi

exclusions_in() { # files; an indented line continues a list
    cat "$@" 2>/dev/null | awk '/^[^ \t#;]/ { is_list = sub(/^exclude(pkgs)?[ \t]*=/, "") }
        is_list && !/^[ \t]*[#;]/ { gsub(/[,\r]/, " "); for (i = 1; i <= NF; i++) print $i }'
}
# What the administrator has locked.
{
    sed -n '/^[[:space:]]*#/d; s/^!//; /./p' "$root/etc/dnf/plugins/versionlock.list" |
        sed 's/-[0-9][0-9]*:.*//; s/-[0-9][^-]*-[^-]*$//'
    sed -n 's/^name *= *"\(.*\)".*/\1/p' "$root/etc/dnf/versionlock.toml"
    exclusions_in "$work/dnf.conf"
} >"$work/held" 2>/dev/null
# The exclusions of a repository say nothing about a file that is from another one.
exclusions_in "$root"/etc/yum.repos.d/*.repo | cat "$work/held" - >"$work/locked"

# dnf's cached indexes may be of any age, so they are always refreshed once.
private=''
if $dry_run; then
    mkdir -p "$work/state"
    cp -p "$root"/var/lib/dnf/history.sqlite* "$work/state" 2>/dev/null # why a package was installed, for --autoremove
    private="--setopt=cachedir=$work/cache --setopt=system_cachedir=$work/cache --setopt=logdir=$work/log"
    if ! $five; then private="$private --setopt=persistdir=$work/state"; fi
fi

# --- available updates -------------------------------------------------------------------------------------------------

refresh() { # options; a repository that failed is also recognized by dnf5's words
    dnf_ "$@" --refresh makecache && ! grep -q -E '^>>> (Usable URL not found|No more mirrors)' "$said" "$said.errors"
}
list_repositories() { # the cause of an earlier failure, if any
    dnf_ -q repolist --enabled || grep -q -i 'No match' "$said" "$said.errors" ||
        fail_refresh "the package indexes could not be refreshed${1:-$(describe_cause "$said.errors" "$said")}."
    awk '/^[^ ]/ && !/^repo id / { print $1 }' "$said" >"$work/repositories"
}
# Both functions write the repositories that failed to $work/missed-why, each with its reason.
refresh_4() {
    refresh
    code=$?
    sed -n "s/.*[Ff]ailed to download metadata for repo '\([^']*\)'.*/\1/p; s/^Ignoring repositories: *//p" "$said" "$said.errors" |
        tr ', ' '\n' | sed '/^$/d' | sort -u | while read -r repository; do
        why=$(awk -v name="$repository" '/^Errors during downloading metadata for repository/ { own = index($0, "\047" name "\047") }
            /^(Error: )?Failed to download metadata/ { own = 0; if (index($0, "\047" name "\047")) { print; getline; print } }
            own' "$said.errors" "$said" | cause)
        printf '%s\t%s\n' "$repository" "$why"
    done >"$work/missed-why"
    [ "$code" -eq 0 ] || fail_refresh "the package indexes could not be refreshed$(describe_cause "$said.errors" "$said")."
    list_repositories ''
}
refresh_5() { # one at a time after a failure: the errors of all repositories are mixed, and only the first is named
    : >"$work/missed-why"
    if refresh; then list_repositories '' && return; fi
    list_repositories "$(describe_cause "$said.errors" "$said")"
    while read -r repository; do
        refresh "--repo=$repository" || printf '%s\t%s\n' "$repository" "$(cause "$said.errors" "$said")" >>"$work/missed-why"
    done <"$work/repositories"
    disabled=$(cut -f 1 "$work/missed-why" | sed 's/^/--disablerepo=/')
}
refresh_all() {
    if $five; then refresh_5; else refresh_4; fi
    report_missed "$work/missed-why"
    [ "$(wc -l <"$work/repositories")" -le "$(wc -l <"$work/missed-why")" ] || return 0
    [ -n "$incomplete" ] || fail 100 "no package repository is enabled, so available updates are unknown."
    fail_refresh "no repository could be refreshed: $incomplete."
}

# Query without exclusions and locks, so that the packages they hold back can be reported. dnf5 does not expand \t.
format="%{name}$tab%{arch}$tab%{epoch}:%{version}-%{release}$tab%{repoid}$tab%{downloadsize}$tab%{vendor}"
if $five; then format="$format\\n"; fi
query() { # file, arguments of repoquery; writes name, version, repository, size, vendor
    into=$1
    shift
    dnf_ -q "$unfiltered" repoquery "$@" --qf "$format" || fail 100 "dnf cannot list updates$(describe_cause "$said.errors" "$said")."
    grep '	' "$said" | awk -F '\t' -v OFS='\t' "$awk_full_name"'{ version = $3
        sub(/^(0|\(none\)):/, "", version)
        print full_name($1, $2), version, $4, $5, $6 }' | sort -u >"$into"
}
list_offered() {
    query "$work/offered" --upgrades --latest-limit=1
}
updates_by_repository() {
    cat "$work/offered"
}
list_release_offers() { # package
    query "$work/both" --available "$1"
    cut -f 2,3 "$work/both" >"$work/release-offers"
}
disable_repositories() { # file
    disabled="$disabled $(sed 's/^/--disablerepo=/' "$1")"
    $is_cached || cut -f 1 "$work/missed-why" "$work/other-release" | grep -q -v -x -F -f - "$work/repositories" || none_enabled=true
}
# Advisories: which packages have an uninstalled security advisory, and whether there are any at all.
list_advisories() {
    if $five; then advisories='advisory list'; else advisories='updateinfo list'; fi
    # shellcheck disable=SC2086 # two words
    dnf_ -q "$unfiltered" $advisories --security || fail 100 "dnf cannot list advisories$(describe_cause "$said.errors" "$said")."
    packages_in "$said" >"$work/security"
    has_security=true
    [ ! -s "$work/security" ] || return 0 # the list of all advisories is long, and needed only here
    # shellcheck disable=SC2086
    if dnf_ -q "$unfiltered" $advisories --all; then packages_in "$said"; fi >"$work/advised"
    [ -s "$work/advised" ] || has_security=false
}
# dnf remembers the repository of each package, and why it was installed.
report_lost_sources() {
    [ -z "$incomplete$disabled" ] || return 0
    origin_format="%{name}$tab%{from_repo}$tab%{reason}"
    if $five; then origin_format="$origin_format\\n"; fi
    dnf_ -q "$unfiltered" repoquery --extras --qf "$origin_format" || { sources_unread && return; }
    awk -F '\t' -v OFS='\t' "$awk_leftover"'FILENAME == ARGV[1] { held[$1] = 1; next }
        NF == 3 && !is_leftover($1, tolower($3) ~ /dep|clean/) { print $1, ($2 ~ /^([@<]|commandline$|$)/ || ($1 in held) ? "" : "lost") }
    ' "$work/held" "$said" >"$work/unsupplied"
    report_unsupplied "$work/unsupplied" 'dnf versionlock add PACKAGE'
}
list_updates() { # writes $work/available
    wanted=$exclusions exclusions=''
    list_offered
    keep_release /etc/yum.repos.d /etc/yum/vars/releasever /etc/dnf/vars/releasever
    list_advisories
    report_lost_sources
    exclusions=$wanted
    require_advisories
    read_installed
    list_available
}

# --- the plan ----------------------------------------------------------------------------------------------------------

# The transaction that dnf would run for these arguments, as name, old, new, repository, security, size.
plan() { # file, arguments
    into=$1
    shift
    until unlocked_plan "$@"; do
        stay_too && exclusions="$exclusions $(sed 's/^/--exclude=/' "$work/more")" && continue
        cat "$said" "$said.errors" >&2
        fail 100 "dnf cannot plan this upgrade$(describe_cause "$said.errors" "$said")."
    done
    read_plan "$into"
}
read_plan() { # file
    if $five; then table_5 "$said"; else rpm_table "$said"; fi >"$work/table"
    awk -F '\t' '$1 == "Replacing" { print $2 "\t" above; next } { above = $2 }' "$work/table" >>"$work/ties"
    planned "$1"
}

unlocked_plan() {
    dnf_ --assumeno "$@" && return 0
    # "Operation aborted" is expected without a confirmation; the table comes before it.
    grep -q -E '^(Transaction Summary|Nothing to do)' "$said" || grep -q -i -E '(Operation aborted|Nothing to do)' "$said.errors"
}

table_5() { # dnf5's table: one row a line, the size (as installed) has two words, each replaced package a row of its own
    awk -v OFS='\t' '/^[A-Z][A-Za-z ]*:[[:space:]]*$/ { section = $0; sub(/:[[:space:]]*$/, "", section); next }
        /^Transaction Summary/ { section = "" }
        section == "" || NF < 6 { next }
        $1 == "replacing" { print "Replacing", $2, $3, $4, "-"; next }
        { print section, $1, $2, $3, $4 }' "$1"
}

after() {
    none_enabled=false # this command works without a repository
    dnf_ -q needs-restarting -r
    if grep -q 'Core libraries or services have been updated' "$said"; then
        tool_says=true
        sed -n 's/^ *\* //p' "$said" >"$work/reasons"
    elif grep -q -E '(No core libraries or services have been updated|Reboot should not be necessary)' "$said"; then
        tool_says=false
    fi
}

[ -z "$downgrades" ] || run_downgrade
check_interrupted
tidy_saved
refresh_all
list_updates

verb=upgrade
if $dist_upgrade; then verb=distro-sync; fi
plan "$work/all" $verb
awk -F '\t' '$1 ~ /^Skipping/ { print $2 }' "$work/table" | sort -u >"$work/skipped"

if [ "$conffiles" = hold-back ]; then
    awk -F '\t' '$2 != "" && $3 != "" { print $1 }' "$work/all" | rpm_modified >"$work/modified"
    if [ -s "$work/modified" ]; then
        while read -r name; do exclusions="$exclusions --exclude=$name"; done <"$work/modified"
        plan "$work/all" $verb
    fi
fi

full=true
if $only_given || $security_only; then full=false; fi
plan_chosen() { # writes the arguments for the upgrade to $work/named
    : >"$work/named"
    if $full; then
        cp "$work/all" "$work/plan"
        return
    fi
    # Name the versions, so that exactly the listed packages are installed.
    choose "$work/all"
    dnf_labels "$work/chosen" >"$work/named"
    : >"$work/plan"
    # shellcheck disable=SC2046 # names hold no blanks
    if [ -s "$work/named" ]; then plan "$work/plan" upgrade $(cat "$work/named"); fi
}
# Without one version dnf takes the next older one, which may be the tested one.
replan() {
    exclusions="$unlimited $(awk -F '\t' "$awk_bare"'FILENAME == ARGV[1] { sub(/=.*/, ""); listed[$0] = 1; next }
        { sub(/^[0-9]+:/, "", $3); is_due = (bare($1) in listed) && $4 != "newer_than_tested"
          print "--exclude=" bare($1) (is_due ? "-" $3 : "") }' "$work/tested" "$work/withheld")"
    plan "$work/all" $verb
    plan_chosen
}
plan_chosen
unlimited=$exclusions
prepare_limit
limit_plan "$work/plan" "$work/now"

if $autoremove; then
    plan "$work/unneeded" autoremove
    awk -F '\t' '$3 == ""' "$work/unneeded" >"$work/removals"
    plan_removals
fi

leave
report_limit "$work/plan" "$work/now"

upgrade() {
    result=0
    # dnf5 does nothing if one of the names is now excluded, unless an option skips those.
    if $five && [ $# -gt 0 ]; then set -- --skip-unavailable "$@"; fi
    if $full; then set -- $verb; elif [ $# -gt 0 ]; then set -- upgrade "$@"; else return 0; fi
    if $keeps_downloads; then set -- --setopt=keepcache=True "$@"; fi
    dnf_ "$@" || result=$?
}
perform() {
    upgrade_others "$@"
    remove_unneeded dnf_ --setopt=clean_requirements_on_remove=False remove
    return "$result"
}
# shellcheck disable=SC2046 # names hold no blanks
carry_out $(cat "$work/named")
