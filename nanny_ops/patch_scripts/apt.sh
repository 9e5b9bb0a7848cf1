#!/bin/sh
# Upgrade packages with apt-get. POSIX sh: runs under dash, busybox ash and bash.
#
#   apt.sh [--dry-run] [--exclude=a,b] [--only=a,b] [--security-only] [--dist-upgrade] [--autoremove]
#          [--conffiles=keep|hold-back] [--lock-timeout=SECONDS] [--repair] [--verbose]
#          [--restart-services] [--restart-except=a,b] [--restart-also=a,b] [--inventory=SHA256] [--fixes=a,b]
#          [--versions=a=1,b=2] [--untested=a,b] [--if-gone=RULE] [--if-untested=RULE]
#          [--download-only | --no-refresh] [--put-back] [--node=a,b] [--replacements=install|leave]
#          [--distribution-only]
#          [--save-packages[=KIB]] [--save-seconds=N] [--downgrade=NAME=FROM=TO=SHA256,...] [--downgrade-step=NAME,...]
#
# The last line of stdout is a JSON list of the packages that would change (--dry-run) or have changed; further details are
# printed as notes. A dry run refreshes the indexes in a private directory and does not change the system. Excluded
# packages are pinned in a temporary preferences file, not held, so a crash leaves nothing behind. Existing holds stay.
# Nothing is installed from a source of a later release of the distribution.
# Exit codes: 0 done, 2 wrong arguments, 3 another system, 4 done in part, 5 another program holds a lock, 6 dpkg was
# interrupted before or dependencies are not met, 7 not enough disk space, 8 halted for --versions, 9 downgrade refused,
# 100 apt-get failed; the list is always printed,
# and the last line of stderr is the reason. If a repository or a package is not available, the others are upgraded all the
# same, and the exit code is 4.
self=apt.sh
family='Debian and its kin'
name_pattern='[a-z0-9][a-z0-9+.-]*\(:[a-z0-9-]*\)\{0,1\}'
. "${0%/*}/common.sh"
. "${0%/*}/architectures.sh"
. "${0%/*}/proxy.sh"
. "${0%/*}/room.sh"
. "${0%/*}/next_boot.sh"
. "${0%/*}/boot_loader.sh"
. "${0%/*}/boot_devices.sh"
. "${0%/*}/boot_network.sh"
. "${0%/*}/boot_report.sh"
. "${0%/*}/downloads.sh"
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
. "${0%/*}/apt_get.sh"
. "${0%/*}/apt_cause.sh"
. "${0%/*}/apt_source.sh"
. "${0%/*}/apt_index.sh"
. "${0%/*}/apt_policy.sh"
. "${0%/*}/apt_supply.sh"
. "${0%/*}/apt_unsupplied.sh"
. "${0%/*}/apt_preferences.sh"
. "${0%/*}/apt_other_release.sh"
. "${0%/*}/apt_cache.sh"
. "${0%/*}/apt_state.sh"
. "${0%/*}/apt_packages.sh"
. "${0%/*}/apt_version.sh"
. "${0%/*}/apt_plan.sh"
. "${0%/*}/apt_removal.sh"
. "${0%/*}/apt_replacement.sh"
. "${0%/*}/apt_blocked.sh"
. "${0%/*}/overwritten.sh"
. "${0%/*}/apt_overwrite.sh"
. "${0%/*}/apt_install.sh"
. "${0%/*}/apt_hook.sh"
. "${0%/*}/apt_repack.sh"
. "${0%/*}/apt_origin.sh"
. "${0%/*}/saved.sh"
. "${0%/*}/save.sh"
. "${0%/*}/downgrade.sh"
. "${0%/*}/pins.sh"
. "${0%/*}/apt_save.sh"
. "${0%/*}/apt_downgrade.sh"
. "${0%/*}/apt_pins.sh"
. "${0%/*}/apt_stop.sh"
. "${0%/*}/apt_inventory.sh"
. "${0%/*}/apt_kernel_changelog.sh"
. "${0%/*}/apt_report.sh"
. "${0%/*}/apt_rehearsal.sh"

# No program may ask questions: stdin is empty, and these settings are for programs that open the terminal themselves.
# Changed configuration files are kept, deleted ones stay deleted.
DEBIAN_FRONTEND=noninteractive
DEBIAN_PRIORITY=critical
APT_LISTCHANGES_FRONTEND=none
NEEDRESTART_MODE=l
UCF_FORCE_CONFFOLD=1
export DEBIAN_FRONTEND DEBIAN_PRIORITY APT_LISTCHANGES_FRONTEND NEEDRESTART_MODE UCF_FORCE_CONFFOLD

# Seconds between two tries to get a lock for which apt-get does not wait by itself.
pause=${NANNY_LOCK_PAUSE:-5}
# Kernels and related packages, which no container needs.
kernels='^(linux-|pve-kernel-|proxmox-kernel-|proxmox-default-kernel|pve-firmware|intel-microcode|amd64-microcode)'

for word in "$@"; do
    shift
    case $word in
        --download-only) download_only=true ;;
        --no-refresh) no_refresh=true ;;
        --put-back) may_put_back=true ;;
        --replacements=install | --replacements=leave) replacements=${word#*=} ;;
        --replacements*) fail 2 "--replacements must be install or leave." ;;
        *) set -- "$@" "$word" ;;
    esac
done
options "$@"
check_downgrade_option
! $download_only || repair=false saving=false
serves debian ubuntu devuan
for program in apt-get apt apt-mark apt-config dpkg-query awk sed grep mktemp; do
    command -v "$program" >/dev/null 2>&1 || fail 3 "$program is not installed; this script supports $family."
done
report_coverage

work=$(mktemp -d /var/tmp/nanny-apt.XXXXXXXX 2>&1) || {
    why=$work work=''
    fail 100 "no temporary directory could be created in /var/tmp: $why."
}
trap 'drop_cache; tidy' EXIT
chmod 755 "$work" # apt downloads as its own unprivileged user, which needs access
mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/log" "$work/debs" ||
    fail 100 "/var/tmp is not writable."
# Use the full path: busybox has its own dpkg, which its shell would prefer.
dpkg=$(command -v dpkg-query)
dpkg=${dpkg%-query}
eval "$(apt-config shell native APT::Architecture preferences Dir::Etc::preferences/f status Dir::State::status/f \
    lists Dir::State::lists/d archives Dir::Cache::archives/d marks Dir::State::extended_states/f \
    source_list Dir::Etc::sourcelist/f source_parts Dir::Etc::sourceparts/d preference_parts Dir::Etc::preferencesparts/d \
    keys Dir::Etc::trusted/f key_parts Dir::Etc::trustedparts/d binary_cache Dir::Cache::pkgcache/f)"
[ -n "${native:=}" ] || fail 100 "apt-config does not report the architecture."
: "${preferences:=/etc/apt/preferences}" "${lists:=/var/lib/apt/lists/}" "${archives:=/var/cache/apt/archives/}"
: "${marks:=/dev/null}" "${source_list:=/dev/null}" "${source_parts:=/dev/null}" "${preference_parts:=/dev/null}"
: "${keys:=/dev/null}" "${key_parts:=/dev/null}" "${binary_cache:=}"
: "${status:=/var/lib/dpkg/status}"
database=${status%/*}
[ -d "$database/info" ] || saving=false
system_lists=$lists
private=$work # where a dry run has its indexes

# One entry per line: "name" means every architecture, "=name" or "=name:arch" that one only.
meant() {
    [ -n "$1" ] || return 0
    printf '%s\n' "$1" | sed "/^\$/d; s/:all\$//; /:/s/^/=/; s/:$native\$//"
}
# awk: whether the package in the first column is named in such a list.
# shellcheck disable=SC2016 # these are awk's
awk_named=$awk_matches'function named(list,    bare, entry) {
    bare = $1; sub(/:.*/, "", bare)
    if (("=" $1) in list || bare in list) return 1
    for (entry in list) if (entry ~ /[*?]/ && matches(entry !~ /^=/ ? bare : entry !~ /:/ && $1 != bare ? "" : "=" $1, entry)) return 1
    return 0
}
'
meant "$exclude" >"$work/exclude"
meant "$only" >"$work/only"
: >"$work/asking" # packages that would ask about a configuration file and are held back for it
: >"$work/barred" # name, version, why: what could not be fetched or unpacked in this run; "failed" where it was dpkg
: >"$work/stuck"
: >"$work/blocked"
: >"$work/used-sets" # of saved packages; this run does not remove them
: >"$work/versions"
prepare_limit
: >"$work/planned" # every plan of this run
: >"$work/unpacked" # name and KiB of each planned package
: >"$work/errors"  # last output of apt-get
: >"$work/settled" # last output of dpkg
: >"$work/solution" # arguments for apt-get that repair unmet dependencies, in a dry run

# ---- The run ---------------------------------------------------------------------------------------------------------

partly='' quarantine='' refused=100 view_lost=false is_cut_off=false stopped='' simulated_all=false
write_configuration

$dry_run || while who=$(holder "$database/lock-frontend" "$database/lock") && [ -n "$who" ]; do
    wait_for_lock "$who" || blocked "$who" "dpkg was locked for more than $lock_timeout s."
done

known >"$work/known" || fail 100 "dpkg-query failed."
installed "$work/known" >"$work/before"
write_preferences
beside >"$work/beside-before"

# Proxmox supports only the full upgrade for its products.
product=$(awk -F '\t' -v products="^($products)\$" '$1 ~ products { print $1; exit }' "$work/before")
if [ -n "$product" ] && ! $dist_upgrade; then
    echo "$product is installed: packages are upgraded as by 'apt-get full-upgrade', which may remove packages."
    dist_upgrade=true
fi
if $dist_upgrade && [ -n "$replacements" ]; then
    if $only_given && [ -z "$product" ]; then replacements=named dist_upgrade=false; else replacements=''; fi
fi

[ -z "$downgrades" ] || run_downgrade
expire_saved
$dry_run || give_way /dev/null # the indexes need room too
check_damage
if $no_refresh; then use_present_indexes; else read_indexes; fi
recall
stay_on_release
finish_repair
[ -z "$release_unknown" ] || fail 100 "$release_unknown" # only now, since apt-get explains most causes better

has_security=$(security_known)
if $security_only && ! $has_security; then
    partly="${partly:+$partly; }no security repository is configured, so security updates cannot be identified"
fi
read_versions "$simulated_all" # else a repair may have changed the packages
report_missing_repositories
report_lost_sources
find_replacements
# A full upgrade might remove packages to get around a barred version.
if bar_for_node; then simulated_all=false dist_upgrade=false; fi
if bar_vendors; then simulated_all=false dist_upgrade=false; fi

round=0
while limited_plan; do
    if bar_dependents; then continue; fi
    if [ "$conffiles" = keep ] || [ ! -s "$work/plan" ] || [ "$round" -ge 20 ]; then break; fi
    asking >"$work/more"
    [ -s "$work/more" ] || break
    cat "$work/more" >>"$work/asking"
    round=$((round + 1))
done

report_left
report_replacements
report_blocked_releases
readable <"$work/plan"
if [ -s "$work/plan" ]; then
    report_node_risks "$work/plan"
    report_major_versions "$work/plan"
    report_overwritten "$work/plan"
fi
[ -s "$work/plan" ] || no_changes
fetch_kernel_changelogs
close_cache
[ ! -s "$work/plan" ] || give_way "$work/plan"
check_room "$work/plan"
save_packages "$work/plan"
! $dry_run || finish "$work/plan"
begin_downloads "$archives"
! $download_only || download_plan
copy_overwritten
if [ ! -s "$work/plan" ]; then
    report_changes # a repair may have made some
    finish "$work/changed"
fi

# Naming a package marks it as manually installed; restore the mark of automatic ones, and of apt's additions.
automatic >"$work/auto-before"
report_when_stopped
carry_out
record_archives "$work/planned"
automatic >"$work/auto-after"
lost=$(sort -u "$work/auto-before" | comm -23 - "$work/auto-after" | grep -F -x -f "$work/named")
# shellcheck disable=SC2086 # names hold no blanks
[ -z "$lost" ] || apt-mark auto $lost >/dev/null

report_changes
if [ "$code" -ne 0 ] && locked "$work/errors" && [ ! -s "$work/changed" ] && [ -z "$stopped" ]; then
    give_up "$work/errors"
fi
half=$(half_done "$work/known" | head -n 20 | join ', ')
if has_new_damage; then is_known=false; else is_known=true; fi
[ -z "$half" ] || note interrupted what "$half" repaired: false known: "$is_known"
report_unfinished
report_missing
if [ "$code" -ne 0 ] && [ -z "$stopped$half$missed" ]; then # a hook of apt has failed after all was done
    partly="${partly:+$partly; }all planned packages are installed, but apt-get failed afterwards$trouble"
    code=0 trouble=''
fi
if [ -n "$stopped$trouble" ] || [ "$code" -ne 0 ]; then
    report_state false
    [ -n "$stopped$trouble" ] || report_outage "$work/changed"
    cat "$work/failed"
    [ "$code" -ne 0 ] || code=100 # the rest went well
    echo "$self: apt-get ended with exit code $code${trouble:-$(describe_cause "$work/errors")}." >&2
    changes <"$work/changed"
    exit "${stopped:-$code}"
fi
[ -z "$missed" ] || partly="${partly:+$partly; }apt-get did not upgrade these packages as planned: $missed"
finish "$work/changed"
