#!/bin/sh
# Upgrade Debian to its next release, in two runs. The agent has this script itself; the control plane does not send it.
#
#   apt_release.sh --release=VERSION [--download-only | --no-refresh] [--skip-repositories] [--exclude=a,b]
#                  [--lock-timeout=SECONDS] [--inventory=SHA256] [--resume]
#
# Before the first run, the caller puts the files of /etc/apt that change below $place/files. --download-only changes
# nothing outside $place: it fetches the indexes of both releases, and all packages. The second run never refreshes the
# indexes, so it installs exactly those versions; with --no-refresh it does not fetch a missing package either.
# A repository that cannot be read ends the download, unless --skip-repositories is given.
# The admin's repairs in /etc/nanny-ops/repairs.d run when a step of the new release fails, and after the last step.
# --resume continues a second run that has failed, with the step at which it stopped.
# Output and exit codes are those of apt.sh. 9 means that the upgrade is refused, for example since it would change an
# excluded or essential package, and 10 that all packages are installed but a repair has failed.
# nanny-ops: rehearsal
self=apt_release.sh
family=Debian
name_pattern='[a-z0-9][a-z0-9+.-]*'
. "${0%/*}/common.sh"
. "${0%/*}/architectures.sh"
. "${0%/*}/proxy.sh"
. "${0%/*}/room.sh"
. "${0%/*}/inventory.sh"
. "${0%/*}/init_scripts.sh"
. "${0%/*}/profile.sh"
. "${0%/*}/apt_get.sh"
. "${0%/*}/apt_cause.sh"
. "${0%/*}/apt_source.sh"
. "${0%/*}/apt_index.sh"
. "${0%/*}/apt_policy.sh"
. "${0%/*}/apt_state.sh"
. "${0%/*}/apt_packages.sh"
. "${0%/*}/apt_plan.sh"
. "${0%/*}/apt_install.sh"
. "${0%/*}/apt_release_libraries.sh"
. "${0%/*}/apt_release_settings.sh"
. "${0%/*}/apt_inventory.sh"
. "${0%/*}/apt_release_repairs.sh"

export DEBIAN_FRONTEND=noninteractive DEBIAN_PRIORITY=critical APT_LISTCHANGES_FRONTEND=none NEEDRESTART_MODE=l UCF_FORCE_CONFFOLD=1
# Not in /tmp, which Debian 13 hides below a tmpfs.
place=$root/var/cache/nanny-ops-release
pause=${NANNY_LOCK_PAUSE:-5} stopped='' target='' downloads=false offline='' skips=false resumes=false

for word; do
    shift
    case $word in
        --release=*) target=${word#*=} ;;
        --download-only) downloads=true ;;
        --no-refresh) offline=--no-download ;;
        --skip-repositories) skips=true ;;
        --resume) resumes=true ;;
        *) set -- "$@" "$word" ;;
    esac
done
options "$@"
if [ -z "$target" ] || $dry_run; then fail 2 "--release is required, and there is no dry run."; fi
[ "$(release ID)" = debian ] || wrong_system
[ -d "$place/files/etc/apt" ] || fail 6 "the sources of Debian $target are missing in $place. Nothing was changed."
work=$(mktemp -d /var/tmp/nanny-apt.XXXXXXXX) || fail 100 "no temporary directory could be created in /var/tmp."
chmod 755 "$work" "$place" # apt downloads as its own unprivileged user
native='' status='' archives='' lists='' etc=''
eval "$(apt-config shell native APT::Architecture status Dir::State::status/f archives Dir::Cache::archives/d lists Dir::State::lists/d etc Dir::Etc/d)"
database=$(dirname "$status")

# Let apt-get use the indexes of the old or the new release, and the private archives.
use() { # old or new
    mkdir -p "$place/$1/partial" "$place/archives/partial" || fail 100 "$place is not writable."
    {
        echo 'APT::Update::Error-Mode "any"; Acquire::Languages "none"; APT::Get::AutomaticRemove "false";'
        echo 'Dpkg::Options { "--force-confdef"; "--force-confold"; }; Dpkg::Use-Pty "false";'
        echo "Dir::State::lists \"$place/$1\"; Dir::Cache \"$work\"; Dir::Cache::archives \"$place/archives\";"
        echo 'Dir::Cache::pkgcache "pkgcache.bin"; Dir::Cache::srcpkgcache "srcpkgcache.bin";'
        if $downloads; then
            echo "Dir::State::status \"$work/status\"; Dir::Log \"$work\";"
            printf '#clear %s;\n' APT::Update::Pre-Invoke APT::Update::Post-Invoke APT::Update::Post-Invoke-Success
        fi
    } >"$work/apt.conf"
    rm -f "$work"/*.bin
}
# Print the differences between two lists of names and versions, as "changes" takes them.
differences() {
    awk -F '\t' 'FILENAME == ARGV[1] { old[$1] = $2; next } { new[$1] = 1; if (old[$1] != $2) print $1 "\t" old[$1] "\t" $2 }
        END { for (name in old) if (!(name in new)) print name "\t" old[name] "\t" }' "$1" "$2" | sort
}

# ---- The download ----------------------------------------------------------------------------------------------------

fetch_indexes() { # old or new
    use "$1"
    refresh || $skips || fail_refresh "not all package indexes of the $1 release could be read$(describe_cause "$work/update")."
}

# Change the private copy of dpkg's status as if a plan had been installed, since the next step is planned from there.
# shellcheck disable=SC2046 # names and versions hold no blanks
pretend() { # plan
    set -- "$1" $(awk -F '\t' '$3 != "" { print $1 "=" $3 }' "$1")
    plan=$1 && shift
    if [ $# -gt 0 ]; then apt-cache -c "$work/apt.conf" show "$@"; fi >"$work/shown" || fail 100 "apt-cache does not show the planned packages."
    awk -v native="$native" 'FILENAME == ARGV[1] { changed[$1] = 1; next }
        { match($0, /^Package: [^\n]*/); name = substr($0, 10, RLENGTH - 9) }
        match($0, /\nArchitecture: [^\n]*/) { kind = substr($0, RSTART + 15, RLENGTH - 15); if (kind != native && kind != "all") name = name ":" kind }
        FILENAME == ARGV[3] { if (!(name in changed)) print $0 "\n"; next }
        !seen[name]++ { sub(/\nStatus: [^\n]*/, ""); print $0 "\nStatus: install ok installed\n" }' "$plan" RS= "$work/status" "$work/shown" >"$work/next"
    mv "$work/next" "$work/status"
    rm -f "$work/pkgcache.bin"
}

# Print the excluded packages that a plan would change.
held_back() { # plan
    printf '%s\n' "$exclude" | awk -F '\t' "$awk_matches"'FILENAME == "-" { if ($0 != "") out[$0] = 1; next }
        { name = $1; sub(/:.*/, "", name); for (entry in out) if (matches(name, entry) || matches($1, entry)) { print $1; next } }' - "$1" | head -n 20 | join ', '
}
# Plan a step, check what it needs, and download its packages.
fetch_step() { # arguments for apt-get
    apt -s -o=APT::Get::allow-remove-essential=true "$@" >"$work/simulation" 2>"$work/errors" ||
        fail 100 "'apt-get $*' finds no solution$(describe_cause "$work/simulation" "$work/errors")."
    simulated "$work/simulation" >"$work/plan"
    danger=$(guarded "$work/simulation")
    [ -z "$danger" ] || fail 9 "the upgrade would remove $danger."
    excluded=$(held_back "$work/plan")
    [ -z "$excluded" ] || fail 9 "the upgrade would change packages that are held back: $excluded. Remove their holds first."
    attempt --download-only "$@"
    [ "$code" -eq 0 ] || fail_refresh "the packages could not be downloaded$(describe_cause "$work/errors")."
    pretend "$work/plan"
}
# Print the name and one field of each package that the private status has as installed.
foreseen() { # field
    awk -v wanted="$1:" -v native="$native" '/^[A-Z]/ { field[$1] = $NF }
        /^$/ && field["Status:"] ~ /^(installed|triggers-)/ {
            kind = field["Architecture:"]
            print field["Package:"] (kind == native || kind == "all" ? "" : ":" kind) "\t" field[wanted]
        }
        /^$/ { split("", field) }' "$work/status"
}

download() {
    check_repairs
    cp "$status" "$work/status"
    mkdir -p "$place/old" && link_indexes "$lists" "$place/old" # apt-get refuses a repository whose Origin has changed
    fetch_indexes old
    for link in "$place/old"/*; do # the system's own may be refreshed at any time
        if [ -L "$link" ]; then cp -pL "$link" "$work/index" && mv "$work/index" "$link"; fi
    done
    fetch_step --with-new-pkgs upgrade
    cp -aL "$etc" "$work/etc" 2>/dev/null # it fails for a link that leads nowhere
    cp -R "$place/files/etc/apt/." "$work/etc" || fail 100 "the new sources could not be copied to $work."
    { cat "${APT_CONFIG:-/dev/null}" && echo "Dir::Etc \"$work/etc\";"; } >"$work/first.conf"
    export APT_CONFIG="$work/first.conf"
    fetch_indexes new
    fetch_step upgrade --without-new-pkgs
    fetch_step dist-upgrade
    fetch_defaults
    foreseen Version >"$work/after"
    case $(sed -n "s/^base-files$tab//p" "$work/after") in
        "$target" | "$target"[!0-9]*) ;;
        *) fail 9 "apt would not install the base-files of Debian $target; a hold, a pin or a source keeps it back." ;;
    esac
    differences "$work/before" "$work/after" >"$work/changed"
    foreseen Installed-Size >"$work/unpacked"
    check_room "$work/changed"
    changes <"$work/changed"
}

# ---- The installation ------------------------------------------------------------------------------------------------

# shellcheck disable=SC2046 # names hold no blanks
policies() {
    apt-cache -c "$work/apt.conf" policy && apt-cache -c "$work/apt.conf" policy $(cut -f 1 "$work/after")
}
# Print what has changed so far, and exit.
conclude() { # exit code, and the reason unless it is 0
    drop_libraries
    known >"$work/known" || fail 100 "dpkg-query failed, so it is unknown which packages have changed${2:+; $2}"
    installed "$work/known" >"$work/after"
    beside | comm -13 "$work/beside-before" - | sed "s|^[^ ]* *$root||" | notes conffile path
    half=$(half_done "$work/known" | head -n 20 | join ', ')
    [ -z "$half" ] || note interrupted what "$half" repaired: false
    report_system
    report_inventory apt "$native"
    [ ! -e "$work/failed" ] || cat "$work/failed"
    [ "$1" -eq 0 ] || echo "$self: $2" >&2
    differences "$work/before" "$work/after" | changes
    exit "$1"
}
install_step() { # title, arguments for apt-get
    title=$1 && shift
    if $resumes && grep -q -s -x -F -e "$title" "$place/steps"; then return; fi
    echo "== $title"
    began=$(date +%s) # each step waits anew for a lock
    if $resumes; then
        finish_dpkg
        attempt ${offline:+"$offline"} --fix-broken "$@"
    else
        attempt ${offline:+"$offline"} "$@"
    fi
    if [ -e "$place/switched" ]; then repair_step "$@"; fi # the repairs are meant for the new release
    [ -z "$stopped" ] || conclude "$stopped" "it was stopped during 'apt-get $*'."
    [ "$code" -eq 0 ] || failed_packages "$work/errors" >"$work/failed"
    [ "$code" -eq 0 ] || conclude 100 "'apt-get $*' ended with exit code $code$(describe_cause "$work/errors")${unrepaired:+; $unrepaired}."
    unrepaired=''
    echo "$title" >>"$place/steps"
}

# The next version of MariaDB cannot recover the data of one that was killed.
stop_mariadb() {
    for unit in $(systemctl list-units --plain --no-legend --state=active,activating 'mariadb.service' 'mariadb@*.service' 2>/dev/null | cut -d ' ' -f 1); do
        echo "== Stopping $unit"
        systemctl stop "${unit%.service}.socket" 2>/dev/null # a client would start it again
        if ! systemctl stop "$unit" || [ "$(systemctl show --value -p Result "$unit")" != success ]; then
            conclude 100 "$unit did not shut down cleanly, so its next version could not read its data; see 'journalctl -u $unit'."
        fi
    done
}

switch_sources() {
    echo "== Changing the sources to Debian $target"
    (cd "$place/files/etc/apt" && find . -type f) >"$work/sources"
    while IFS= read -r file; do
        cat "$place/files/etc/apt/$file" >"$etc$file" || conclude 100 "$etc${file#./} could not be written."
    done <"$work/sources"
    # So that an admin's apt knows the new release too; the next refresh makes up for a failure.
    find "$lists" -maxdepth 1 -type f ! -name lock -delete
    find "$place/new" -maxdepth 1 -type f ! -name lock -exec cp -p -t "$lists" {} +
    : >"$place/switched"
}

install() {
    [ -d "$place/new" ] || fail 6 "the packages of Debian $target are missing in $place. Nothing was changed."
    if $resumes && [ -s "$place/before" ]; then # the changes are those since the first run
        cp "$place/before" "$place/beside-before" "$work"
    else
        rm -f "$place/steps" "$place/switched"
        beside >"$work/beside-before"
        cp "$work/beside-before" "$work/before" "$place"
        shipped_crontabs >"$place/crontabs"
    fi
    trap 'stopped=129' HUP
    trap 'stopped=130' INT
    trap 'stopped=143' TERM
    if [ ! -e "$place/switched" ]; then
        use old
        install_step "Bringing Debian $(release VERSION_ID) up to date" --with-new-pkgs upgrade
        stop_mariadb
        switch_sources
    fi
    use new
    install_step "Upgrading the packages that need no others" upgrade --without-new-pkgs
    keep_libraries
    install_step "Upgrading all other packages" dist-upgrade
    drop_libraries
    adapt_settings
    [ "$(release VERSION_ID)" = "$target" ] || conclude 100 "apt-get has ended, but the system is Debian $(release VERSION_ID)."
    repair_last
    apt -s dist-upgrade >"$work/simulation" 2>/dev/null
    section 'The following packages have been kept back' "$work/simulation" | sed "s/\$/$tab$tab${tab}kept_back/" | notes_left
    conclude 0
}

while who=$(holder "$database/lock-frontend" "$database/lock") && [ -n "$who" ]; do
    wait_for_lock "$who" || blocked "$who" "dpkg was locked for more than $lock_timeout s."
done
damage=$(interrupted)
[ -z "$damage" ] || $resumes || fail 6 "dpkg was interrupted: $damage. Patch the guest with --repair first."
installed "$work/known" >"$work/before"
if $downloads; then download; else install; fi
