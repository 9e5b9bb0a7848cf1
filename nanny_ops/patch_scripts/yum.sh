#!/bin/sh
# Upgrade packages with yum 3, of the RHEL 7 generation. POSIX sh: runs under dash, busybox ash and bash.
#
#   yum.sh [--dry-run] [--exclude=a,b] [--only=a,b] [--security-only] [--dist-upgrade] [--autoremove]
#          [--conffiles=keep|hold-back] [--lock-timeout=SECONDS] [--repair] [--verbose]
#          [--restart-services] [--restart-except=a,b] [--restart-also=a,b] [--inventory=SHA256]
#
# --dist-upgrade is yum's distribution-synchronization: every package gets the repositories' version, even an older one.
# A dry run keeps its indexes, logs and history in a temporary directory. Exclusions are options of one call; the
# administrator's version locks are kept and respected. CentOS 7 never published advisories, so --security-only is
# refused there. Sizes are rounded as yum reports them. rpm always replaces a configuration file that is not marked
# noreplace, and saves the old one as *.rpmsave.
self=yum.sh
name_pattern='[A-Za-z0-9_][A-Za-z0-9_.+:-]*'
manager=yum program=yum
family='RHEL, CentOS, Oracle Linux, Scientific Linux and CloudLinux 7'
lock_words='another app is currently holding the yum lock|existing lock .*another copy is running'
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
. "${0%/*}/overwritten.sh"
. "${0%/*}/steps.sh"
. "${0%/*}/cause.sh"
. "${0%/*}/other_release.sh"
. "${0%/*}/rpm_packages.sh"
. "${0%/*}/rpm.sh"
options "$@"
version=$(release VERSION_ID)
case $distribution:${version%%.*} in
    rhel:7 | centos:7 | ol:7 | scientific:7 | cloudlinux:7) ;;
    *) wrong_system ;;
esac
begin "$distribution"
lock_files="$root/var/run/yum.pid $root/var/lib/rpm/.rpm.lock"
TMPDIR=$work/tmp # where yum saves an unconfirmed transaction
export TMPDIR

private=''
if $dry_run; then
    mkdir -p "$work/state"
    cp -Rp "$root/var/lib/yum/yumdb" "$work/state" 2>/dev/null # why a package was installed, for --autoremove
    private="--setopt=cachedir=$work/cache --setopt=logfile=$work/log/yum.log --setopt=persistdir=$work/state"
fi
exclude_for_node
exclude_vendors
exclude_by_option
disabled='' none_enabled=false
yum_() { # yum with the common options; the private folders of a dry run are in $private
    if $none_enabled; then no_output && return; fi
    # shellcheck disable=SC2086 # options without blanks
    unlocked yum -y $private --setopt=exit_on_lock=1 '--setopt=*.skip_if_unavailable=1' --skip-broken $disabled $exclusions "$@"
}

# --- interrupted transactions ------------------------------------------------------------------------------------------

for journal in "$root"/var/lib/yum/transaction-all.*; do
    [ -e "$journal" ] || continue
    complete() { # finish an interrupted transaction; without the tool for it, only move its journal away
        if command -v yum-complete-transaction >/dev/null; then yum-complete-transaction -y; else
            mkdir -p "$root/var/lib/yum/cut-short" && mv "$root"/var/lib/yum/transaction-* "$root/var/lib/yum/cut-short"
        fi
    }
    cut_short 'a transaction of yum' complete
    break
done
check_interrupted

# --- available updates -------------------------------------------------------------------------------------------------

$dry_run || yum_ -q clean expire-cache # then the next call looks for newer indexes
# Query without exclusions and locks, so that the packages they hold back can be reported.
wanted=$exclusions exclusions=''
query() { # file, arguments; writes name, version, repository
    into=$1
    shift
    yum_ --disableexcludes=all --disableplugin=versionlock "$@"
    code=$?
    # Long rows are wrapped; each has three fields. Only foreign architectures are added to a package's name.
    awk -v OFS='\t' "$awk_full_name"'/^Obsoleting Packages/ { exit }
        !listing { listing = /^(Updated|Available) Packages/; next }
        { for (i = 1; i <= NF; i++) { word[++n] = $i
            if (n == 3) {
                n = 0; name = word[1]; arch = name; sub(/.*\./, "", arch); sub(/^0:/, "", word[2])
                sub(/\.[^.]*$/, "", name)
                print full_name(name, arch), word[2], word[3], "" } } }' "$said" >"$into"
    [ "$code" -eq 0 ] || grep -q -i 'No matching Packages to list' "$said.errors" ||
        fail_refresh "the package indexes could not be refreshed$(describe_cause "$said" "$said.errors")."
}
list_offered() {
    query "$work/offered" list updates
}
list_offered
sed -n 's/^.*failure: .* from \([^ :]*\):.*/\1/p' "$said" "$said.errors" | sort -u >"$work/missed"
while read -r repository; do # a URL does not name its repository: it comes before the line that does, and again after it
    why=$(awk -v name="$repository" '/failure: .* from [^ :]*:/ { own = index($0, " from " name ":"); if (own) print text; text = ""; after = 1; next }
        after && /^(https?|ftp|file):/ { if (own) print; next }
        { after = 0; text = text $0 "\n" }' "$said.errors" "$said" | cause)
    printf '%s\t%s\n' "$repository" "$why"
done <"$work/missed" >"$work/missed-why"
report_missed "$work/missed-why"
enabled_at_most() { # count; the list has a heading
    yum_ -q repolist enabled
    list_code=$?
    [ "$(grep -c '^[^ ]' "$said")" -le "$(($1 + 1))" ]
}
if [ -n "$incomplete" ] && enabled_at_most "$(wc -l <"$work/missed")"; then
    fail_refresh "no repository could be refreshed: $incomplete."
fi

updates_by_repository() {
    cat "$work/offered"
}
list_release_offers() { # package; "list available" could omit the installed version
    query "$work/both" --showduplicates list all "$1"
    cut -f 2,3 "$work/both" >"$work/release-offers"
}
disable_repositories() { # file
    disabled="$disabled $(sed 's/^/--disablerepo=/' "$1")"
    if enabled_at_most 0; then none_enabled=true; fi
    [ "$list_code" -eq 0 ] || fail 100 "yum cannot list its repositories$(describe_cause "$said" "$said.errors")."
}
keep_release /etc/yum.repos.d /etc/yum/vars/releasever

read_installed
if yum_ -q --disableexcludes=all --disableplugin=versionlock updateinfo list all; then packages_in "$said"; fi >"$work/advised"
if yum_ -q --disableexcludes=all --disableplugin=versionlock updateinfo list security; then packages_in "$said"; fi >"$work/security"
exclusions=$wanted
has_security=false
if [ -s "$work/advised" ]; then has_security=true; fi
require_advisories

# --- the plan ----------------------------------------------------------------------------------------------------------

# The transaction that yum would run for these arguments, as name, old, new, repository, security, size.
plan() { # file, arguments
    into=$1
    shift
    # "Exiting on user command" is expected without a confirmation; the table comes before it.
    yum_ --assumeno "$@" || grep -q -E '^Transaction Summary' "$said" || {
        cat "$said" "$said.errors" >&2
        fail 100 "yum cannot plan this upgrade$(describe_cause "$said.errors" "$said")."
    }
    rpm_table "$said" >"$work/table"
    planned "$into"
}

list_available
verb=update
if $dist_upgrade; then verb='distribution-synchronization'; fi
plan "$work/all" $verb
awk -F '\t' '$1 ~ /^Skipped/ { print $2 }' "$work/table" | sort -u >"$work/skipped"

if [ "$conffiles" = hold-back ]; then
    awk -F '\t' '$2 != "" && $3 != "" { print $1 }' "$work/all" | rpm_modified >"$work/modified"
    if [ -s "$work/modified" ]; then
        while read -r name; do exclusions="$exclusions --exclude=$name"; done <"$work/modified"
        plan "$work/all" $verb
    fi
fi

full=true
if $only_given || $security_only; then full=false; fi
set --
if $full; then
    cp "$work/all" "$work/plan"
else
    choose "$work/all"
    # Name the versions, so that exactly the listed packages are installed.
    while IFS="$tab" read -r name version; do
        case $version in *:*) epoch=${version%%:*}: ;; *) epoch='' ;; esac
        bare=$(plain_names "$name")
        set -- "$@" "$epoch$bare-${version#*:}${name#"$bare"}"
    done <"$work/chosen"
    if [ $# -gt 0 ]; then plan "$work/plan" update "$@"; fi
fi

# What the administrator has locked.
sed -n '/^[[:space:]]*#/d; s/^!//; s/^[0-9]*://; s/-[0-9][^-]*-[^-]*$//; /./p' "$root/etc/yum/pluginconf.d/versionlock.list" >"$work/locked" 2>/dev/null
sed -n 's/^exclude *= *//p' "$root/etc/yum.conf" "$root"/etc/yum.repos.d/*.repo 2>/dev/null |
    tr ',' '\n' | tr ' ' '\n' | sed '/^$/d' >>"$work/locked"

if $autoremove; then
    plan "$work/unneeded" autoremove
    awk -F '\t' '$3 == ""' "$work/unneeded" >"$work/removals"
    plan_removals
fi

leave

upgrade() {
    result=0
    if $full; then yum_ $verb || result=$?; elif [ $# -gt 0 ]; then yum_ update "$@" || result=$?; fi
}
perform() {
    upgrade_others "$@"
    remove_unneeded yum_ --setopt=clean_requirements_on_remove=0 remove
    return "$result"
}

after() {
    needs-restarting -r >"$said" 2>"$said.errors" </dev/null
    if grep -q '^Core libraries or services have been updated' "$said"; then
        tool_says=true
        sed -n 's/^  \([^ ].*\) -> .*/\1/p' "$said" >"$work/reasons"
    elif grep -q 'No core libraries or services have been updated' "$said"; then
        tool_says=false
    fi
}
carry_out "$@"
