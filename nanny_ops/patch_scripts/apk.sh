#!/bin/sh
# Upgrade packages with apk. POSIX sh: runs under busybox ash, dash and bash.
#
#   apk.sh [--dry-run] [--exclude=a,b] [--only=a,b] [--dist-upgrade] [--autoremove] [--conffiles=keep]
#          [--lock-timeout=SECONDS] [--repair] [--verbose]
#          [--restart-services] [--restart-except=a,b] [--restart-also=a,b] [--inventory=SHA256]
#          [--versions=a=1,b=2] [--untested=a,b] [--if-gone=RULE] [--if-untested=RULE]
#          [--save-packages[=KIB]] [--save-seconds=N] [--downgrade=NAME=FROM=TO=SHA256,...] [--downgrade-step=NAME,...]
#
# --security-only is refused: Alpine's indexes do not mark security updates. --conffiles=hold-back is refused: apk does
# not report in advance which new files (*.apk-new) it would save next to modified ones. --dist-upgrade is "upgrade
# --available": every package gets the repositories' version, even an older one. Every apk upgrade removes unneeded
# packages, so --autoremove adds nothing; such removals are listed. Packages can only be selected by name; their
# versions are checked afterwards. A dry run keeps its indexes in a temporary directory.
self=apk.sh
name_pattern='[A-Za-z0-9_][A-Za-z0-9_.+:@-]*'
manager=apk program=apk
family='Alpine Linux and what else is like it'
lock_words='unable to lock database|failed to lock'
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
. "${0%/*}/saved.sh"
. "${0%/*}/save.sh"
. "${0%/*}/downgrade.sh"
. "${0%/*}/pins.sh"
. "${0%/*}/recorded_pins.sh"
. "${0%/*}/originals.sh"
. "${0%/*}/apk_pins.sh"
. "${0%/*}/apk_downgrade.sh"
options "$@"
check_downgrade_option
if $autoremove; then echo "--autoremove has no effect: apk always removes packages that are not needed any more."; fi
if $security_only; then fail 2 "--security-only: Alpine's indexes do not mark security updates."; fi
if [ "$conffiles" != keep ]; then fail 2 "--conffiles=hold-back: apk does not report conflicting configuration files in advance."; fi
begin alpine postmarketos
kernels=replaced
lock_files=$records/lock

apk_() {
    if $dry_run || $fetched; then set -- --cache-dir "$work/cache" "$@"; fi
    if [ -e "$work/repositories" ]; then set -- --repositories-file "$work/repositories" "$@"; fi
    if [ -d "$work/root" ]; then set -- --root "$work/root" "$@"; fi
    # shellcheck disable=SC2086 # words without blanks
    unlocked $time_limit apk --no-progress $quiet $missing "$@"
}
knows() { # option; older versions have fewer, and apk 2 complains but still prints its version
    complaint=$(apk "$1" --version 2>&1 >/dev/null </dev/null) && [ -z "$complaint" ]
}
quiet='' missing='' fetched=false
if knows --no-interactive; then quiet=--no-interactive; fi # an older one never asks without a terminal
if $dry_run && knows --no-logfile; then quiet="$quiet --no-logfile"; fi # apk 3 logs each call

# --- interrupted transactions ------------------------------------------------------------------------------------------

# apk marks a package whose files (f), script (s) or extended attributes (x) failed to install. Other letters are
# harmless: S is the kind of a checksum.
unfinished_packages() {
    marked_packages '[fsx]'
}
torn_packages() {
    marked_packages '[fx]'
}
marked_packages() { # letters
    awk -F : -v letters="$1" '$1 == "P" { name = $2 } $1 == "f" && $2 ~ letters { print name }' "$records/installed" 2>/dev/null | sort -u
}
half_done() {
    unfinished_packages | tr '\n' ' ' | sed 's/ $//; s/^./half-installed packages: &/'
}
fix_broken() { # if only a script fails again, its files are installed and it blocks no other upgrade
    apk --no-progress fix && return
    [ -z "$(torn_packages)" ]
}
check_interrupted() {
    broken=$(half_done)
    [ -n "$broken" ] || return 0
    cut_short "$broken" fix_broken
    failed_scripts "$work/repair" >"$work/scripts"
    if [ -s "$work/scripts" ]; then note interrupted what "$(half_done)" repaired: false; fi
}

# --- available updates -------------------------------------------------------------------------------------------------

installed() {
    awk -F : -v own="$pin_package" '$1 == "P" { name = $2 } $1 == "V" && name != own { print name "\t" substr($0, 3) }' "$records/installed" | sort
}
list_updates() { # every package older than its available version: "name-1.0-r0   < 1.1-r0"
    if $is_cached; then apk_ --no-network version -l '<'; else apk_ version -l '<'; fi ||
        fail 100 "apk cannot list updates$(describe_cause "$said.errors" "$said")."
    awk -v OFS='\t' '$2 == "<" { name = $1; sub(/-[0-9][^-]*(-r[0-9]+)?$/, "", name)
        print name, substr($1, length(name) + 2), $3 }' "$said" | sort -u >"$work/available"
}
read_plan() { # of a simulation
    # "( 1/12) Upgrading name (1.0-r0 -> 1.1-r0)"; apk 3 pads the counter. A name may carry the repository it is pinned to.
    sed -n 's/^( *[0-9]*\/[0-9]*) \([A-Z][a-z]*\) \([^ @]*\)\(@[^ ]*\)\{0,1\} (\(.*\))$/\1 \2 \4 \3/p' "$said" | awk -v OFS='\t' '
        $1 == "Purging" || $1 == "Removing" { print $2, $3, ""; next }
        $1 == "Installing" { print $2, "", $3, $4; next }
        $1 != "Reinstalling" && $4 == "->" { print $2, $3, $5, $6 }' | grep -v "^$pin_package$tab" | sort -u
}
why_left() { # name
    if is_excluded "$1" && ! grep -q -s -x -F -e "$1" "$work/from-vendors"; then echo excluded; return; fi
    if grep -q -x -F -e "$1" "$work/locked"; then echo held; return; fi
    if cut -f 1 "$work/unfetched" | grep -q -x -F -e "$1"; then echo not_fetched; return; fi
    echo kept_back
}

# awk: an address without its credentials, which apk masks, and without the end that apk may add or remove.
awk_address='function address(url) {
    sub(/:\/\/[^\/]*@/, "://", url); sub(/(\/[^\/]*\/APKINDEX\.tar\.gz|\/+)$/, "", url)
    return url
}
'
# Write the addresses of the main and community repositories of a stable release to $work/own-repositories. Vendors use
# the same paths, but only Alpine's indexes have a Git tag of that release as their description, such as v3.21.2-40-g1a2b3c4.
list_own_repositories() {
    : >"$work/own-repositories"
    apk_ --no-network version --indexes || return
    awk "$awk_address"'{ url = $NF; gsub(/^\[|\]$/, "", url); url = address(url); split($1, part, ".") }
        $1 ~ /^v[0-9]+\.[0-9]+\.[0-9]+([-_]|$)/ && url ~ ("/(" part[1] "[.]" part[2] "|latest-stable)/(main|community)$") { print url }
    ' "$said" >"$work/own-repositories"
}
# A repository keeps only its newest version, so one that none offers any more has the origin of the next newer one.
list_inventory() {
    list_own_repositories >/dev/null || { cat "$said.errors" >&2 && return; }
    # shellcheck disable=SC2046 # names hold no blanks
    apk_ policy $(installed | cut -f 1) >/dev/null
    awk -v OFS='\t' -v own="$pin_package" "$awk_address"'FILENAME == ARGV[1] { is_own[$0] = 1; next }
        FILENAME == ARGV[2] {
            if (/ policy:$/) { name = $1; has = 0 }
            else if ($1 ~ /lib\/apk\/db\/installed/) has = 1
            else if (/^    / && has && !(name in origin) && $1 !~ /^\/var\/tmp\/nanny-|^etc\/apk\/cache/) {
                where = $NF; sub(/:\/\/[^\/]*@/, "://", where)
                origin[name] = (address(where) in is_own) ? "Alpine" : address(where) ~ /\/edge\/[a-z]+\/?$/ ? "Alpine edge" : where
            }
            next
        }
        function flush() { if (field["P"] != own) print field["P"], field["V"], field["A"], field["o"], "", "", origin[field["P"]]; split("", field) }
        /^[PVAo]:/ { field[substr($0, 1, 1)] = substr($0, 3) } $0 == "" { flush() } END { flush() }' "$work/own-repositories" "$said" "$records/installed"
}
package_files() {
    awk '/^P:/ { name = substr($0, 3) } /^F:/ { folder = substr($0, 3) } /^R:/ { print name "\t/" folder "/" substr($0, 3) }' "$records/installed" ||
        mark_code_unread
}
# apk cannot audit single packages. It leaves out the protected folders, such as /etc, whose files an upgrade keeps.
changed_files() {
    # shellcheck disable=SC2086 # words without blanks
    apk --cache-dir "$work/cache" --no-network $quiet audit --system >"$work/verified" 2>"$work/verify-errors" || return
    package_files | awk -F '\t' 'FILENAME == ARGV[1] { is_replaced[$1] = 1; next }
        FILENAME == ARGV[2] { if (sub(/^U /, "/")) differs[$0] = 1; next } ($1 in is_replaced) && ($2 in differs)' "$1" "$work/verified" -
}
install_times() {
    # apk records only the time of its last change.
    sed -n "s/^P:\(.*\)/\1$tab$(stat -c %Y "$records/installed")/p" "$records/installed"
}

after() {
    kernel_alone
}

installed >"$work/now"
[ -s "$work/now" ] || fail 100 "$records/installed cannot be read."
exclude_for_node
$dry_run || restore_world
# Packages that the administrator has pinned: names with a version constraint in the world file.
sed -n 's/^\([^!.@=<>~][^@=<>~]*\)\(@[^=<>~]*\)\{0,1\}[=<>~].*/\1/p' "$root/etc/apk/world" 2>/dev/null | tee "$work/held" >"$work/locked"
lift_pins
[ -z "$downgrades" ] || run_downgrade
check_interrupted
tidy_saved

none_answers() { # whether all repositories are unreachable
    known=$(cat "$root/etc/apk/repositories" "$root"/etc/apk/repositories.d/*.list 2>/dev/null |
        sed 's/^[[:space:]]*#.*//' | grep -c -E '(https?|ftp|file):|(^|[[:space:]])/')
    [ "$known" -gt 0 ] && [ "$(grep -c . "$work/missed")" -ge "$known" ]
}
# Without a repository, or with only the medium of the installer, apk finds no updates and reports no error.
lacks_repository=false
if [ -f "$root/etc/apk/repositories" ] &&
    ! cat "$root/etc/apk/repositories" "$root"/etc/apk/repositories.d/*.list 2>/dev/null | grep -q -v -E '^[[:space:]]*(#|$|/media/)'; then
    lacks_repository=true
    caution repository_missing Alpine '' "No repository of Alpine is enabled in /etc/apk/repositories, so it gets no updates. Run 'setup-apkrepos'."
fi
apk_ --update-cache update # without the option, apk 2.14.10 keeps an index for four hours
code=$?
cp "$said" "$work/descriptions"
# "WARNING: updating and opening ADDRESS: why"; with apk 2, OpenSSL's certificate error comes before it.
awk -v OFS='\t' "$awk_cause"'/:SSL routines:/ { ssl = $0; sub(/.*:SSL routines:[^:]*:/, "", ssl); sub(/:.*/, "", ssl); next }
    /^(WARNING|ERROR): / && match($0, /(https?|ftp|file):[^ ]*: |\/[^ ]*: /) {
        where = substr($0, RSTART, RLENGTH - 2); why = substr($0, RSTART + RLENGTH)
        sub(/\/[^\/]*\/(APKINDEX|Packages)[^\/]*$/, "", where); while (sub(/:\/\/[^\/@]*@/, "://", where)) {}
        if (ssl != "") why = ssl
        ssl = ""
        if (where ~ /^http/) why = meant(why)
        if (!(where in seen)) { seen[where] = 1; print where, why hint(tolower(why)) } }
    function meant(why) { # apk 2 reports HTTP errors as file errors
        if (why == "Permission denied") return why " (HTTP 401, 403 or 407)"
        if (why == "No such file or directory") return why " (HTTP 404)"
        if (why ~ /^temporary error/) return why " (name not resolved, or HTTP 502, 503 or 504)"
        return why
    }' "$said.errors" "$said" >"$work/missed"
if [ "$code" -ne 0 ] || [ -s "$work/missed" ]; then
    [ -s "$work/missed" ] || fail_refresh "the package indexes could not be refreshed$(describe_cause "$said.errors" "$said")."
    report_missed "$work/missed"
    if grep -h -E '(; |^OK: )0 distinct packages' "$said" "$said.errors" | grep -q . || none_answers; then
        fail_refresh "no repository could be refreshed: $incomplete."
    fi
    # Without this option, apk 2.14 and newer do nothing while any repository is unreachable.
    if knows --force-missing-repositories; then missing=--force-missing-repositories; fi
fi

# --- repositories of another release -------------------------------------------------------------------------------------

list_sources() { # file, line
    for file in "$root/etc/apk/repositories" "$root"/etc/apk/repositories.d/*.list "$root"/lib/apk/repositories.d/*.list; do
        [ -f "$file" ] || continue
        case $file in "$root"/lib/*) [ ! -e "$root/etc/apk/repositories.d/${file##*/}" ] || continue ;; esac
        awk -v file="${file#"$root"}" 'NF && $1 !~ /^#/ { $1 = $1; print file "\t" $0 }' "$file"
    done
}
# Print the address of each repository that belongs to another release, with that release. A repository shows its release
# by the version of the release package. "community" has no such package, so the description of the index is read too:
# Alpine's are Git tags, such as v3.21.2-40-g1a2b3c4, or a date on edge. An earlier release counts only if no repository
# offers the installed release; otherwise the higher versions always win. A tagged repository (@edge) is left enabled:
# apk uses it only for the packages that the administrator has added with that tag.
find_other_releases() { # installed release, file of sources
    apk_ policy alpine-release alpine-base || fail 100 "apk cannot list the versions of alpine-release$(describe_cause "$said.errors" "$said")."
    awk -v OFS='\t' -v own="$1" "$awk_address"'
        function rank(release,    part) { split(release, part, "."); return release == "edge" ? 1e9 : part[1] * 1000 + part[2] }
        function offers(url, version,    part, release) {
            split(version, part, ".")
            release = url ~ /\/edge\/[a-z]+$/ || version ~ /_alpha/ || part[2] == "" ? "edge" : part[1] "." (part[2] + 0)
            if ((url in tagged) && !(url in untagged)) return
            if (rank(release) > rank(own)) other[url] = release; else if (release "" != own "") earlier[url] = release; else has_own = 1
        }
        FILENAME == ARGV[1] { if (/[\t ]@/) tagged[address($NF)] = 1; else untagged[address($NF)] = 1; next }
        FILENAME == ARGV[2] { url = $NF; gsub(/^\[|\]$/, "", url); url = address(url); split(own, part, ".")
            if (url ~ /\/(main|community|testing)$/ && $1 ~ ("^v(" part[1] "\\.[0-9]+\\.[0-9]+|20[0-9][0-9][0-9][0-9][0-9][0-9])([-_]|$)")) offers(url, substr($1, 2))
            next }
        / policy:$/ { is_release = $1 ~ /^alpine-(release|base)$/; next }
        /^  [^ ].*:$/ { version = $1; next }
        is_release && /^    / && $1 !~ /^@|lib\/apk\/db\/installed|^\/var\/tmp\/nanny-|^etc\/apk\/cache/ { offers(address($1), version) }
        END {
            if (!has_own) for (url in earlier) other[url] = earlier[url]
            for (url in other) print url, other[url]
        }' "$2" "$work/descriptions" "$said" | sort >"$work/other-release"
}
# Use a copy of the list without the repositories of other releases for this run, and report those repositories.
keep_release() {
    own=$(release VERSION_ID)
    [ "$distribution" = alpine ] || own=$(cat "$root/etc/alpine-release" 2>/dev/null)
    case $own in *_* | '') return ;; esac # edge has versions such as 3.22.0_alpha20250108
    own=$(echo "$own" | cut -d . -f 1,2)
    list_sources >"$work/sources"
    find_other_releases "$own" "$work/sources"
    [ -s "$work/other-release" ] || return 0
    : >"$work/repositories"
    awk -F '\t' -v OFS='\t' -v kept="$work/repositories" "$awk_address"'FILENAME == ARGV[1] { other[$1] = $2; next }
        { url = $2; sub(/^v[23] /, "", url); url = address(url) }
        url in other { file[url] = " in " $1; next }
        { print $2 >kept }
        END { for (url in other) print url file[url], other[url] }' "$work/other-release" "$work/sources" | sort | report_other_releases "$own"
    # apk 3 can build an address from variables, so check that the repositories are really gone.
    cut -f 1 "$work/other-release" >"$work/dropped"
    apk_ update
    cp "$said" "$work/descriptions"
    sed "s/^/-$tab/" "$work/repositories" >"$work/sources"
    find_other_releases "$own" "$work/sources"
    if cut -f 1 "$work/other-release" | grep -x -F -f "$work/dropped" >"$work/still"; then
        fail_other_release "$(head -n 1 "$work/still")"
    fi
}
keep_release

# The world file has the software that the admin has asked for. A package from a file has a checksum there, and so
# counts as held. A virtual package has a date as its version.
report_lost_sources() {
    [ -z "$incomplete" ] && [ ! -s "$work/other-release" ] && ! $lacks_repository || return 0
    wanted=$(sed -n '/=20[0-9]\{6\}\.[0-9]\{6\}$/d; s/^\([^!.@=<>~][^@=<>~]*\).*/\1/p' "$root/etc/apk/world" 2>/dev/null)
    [ -n "$wanted" ] || return 0
    # shellcheck disable=SC2086 # names hold no blanks
    apk_ policy $wanted || { sources_unread && return; }
    awk -v OFS='\t' 'function close_package() { if (installed && !supplied) print name, (name in held ? "" : "lost"); installed = supplied = 0 }
        FILENAME == ARGV[1] { held[$1] = 1; next }
        / policy:$/ { close_package(); name = $1; next }
        $1 ~ /lib\/apk\/db\/installed/ { installed = 1; next }
        /^    / && $1 !~ /^\/var\/tmp\/nanny-|^etc\/apk\/cache/ { supplied = 1 }
        END { close_package() }' "$work/held" "$said" >"$work/unsupplied"
    report_unsupplied "$work/unsupplied" 'apk add PACKAGE=VERSION'
}
report_lost_sources

list_updates

# --- the plan ----------------------------------------------------------------------------------------------------------

plan() { # words
    # apk counts already broken packages as errors, even if the plan is complete.
    apk_ upgrade --simulate "$@" || grep -q '^[0-9][0-9]* errors\{0,1\};' "$said" || {
        cat "$said" "$said.errors" >&2
        fail 100 "apk cannot plan this upgrade$(describe_cause "$said.errors" "$said")."
    }
    read_plan >"$work/planned"
}
list_origins() { # writes name, version and repository of each offer of the planned packages to $work/origins
    # shellcheck disable=SC2046 # names hold no blanks
    apk_ policy $(cut -f 1 "$work/planned")
    code=$?
    awk -v OFS='\t' '/ policy:$/ { name = $1; next } /^  [^ ].*:$/ { version = $1; sub(/:$/, "", version); next }
        /^    / && $1 !~ /lib\/apk\/db\/installed|^\/var\/tmp\/nanny-|^etc\/apk\/cache/ { print name, version, $NF }' "$said" >"$work/origins"
    return "$code"
}
# As vendors.sh describes it: exclude each planned upgrade that no repository of Alpine offers. Edge counts only on edge.
exclude_other_repositories() {
    : >"$work/from-vendors"
    $distribution_only && [ -s "$work/planned" ] || return 0
    { list_own_repositories && list_origins; } || fail 100 "apk cannot list the origins of the updates$(describe_cause "$said.errors" "$said")."
    awk -F '\t' -v release="$(release VERSION_ID)" "$awk_address"'FILENAME == ARGV[1] { is_own[$0] = 1; next }
        FILENAME == ARGV[2] { if ((address($3) in is_own) || release ~ /_/ && address($3) ~ /\/edge\/(main|community)$/) own[$1, $2] = 1; next }
        $2 != "" && $3 != "" && !(($1, $3) in own) { print $1 }
    ' "$work/own-repositories" "$work/origins" "$work/planned" | matching "$work/exclude" not >"$work/from-vendors"
    cat "$work/from-vendors" >>"$work/exclude"
}
caught() { # the first package of the plan that must not change
    matching "$work/staying" <"$work/planned" | sed -n "1s/$tab.*//p"
}

by_name=false
set --
if $dist_upgrade; then set -- --available; fi
# Plan again by name, without the packages in $work/staying and those that depend on their upgrade. --available is
# left out, since it upgrades everything, whatever is named.
plan_others() {
    by_name=true
    matching "$work/staying" not <"$work/planned" | awk -F '\t' -v only="$only_given" 'FILENAME == ARGV[1] { wanted[$1] = 1; next }
        $2 == "" || $3 == "" { next }
        only == "true" && !($1 in wanted) { next }
        { print $1 }' "$work/only" - >"$work/chosen"
    plan_chosen
    if [ -n "$(caught)" ]; then
        cp "$work/chosen" "$work/each"
        : >"$work/free"
        while read -r name; do
            echo "$name" >"$work/chosen"
            plan_chosen
            [ -n "$(caught)" ] || echo "$name" >>"$work/free"
        done <"$work/each"
        cp "$work/free" "$work/chosen"
        plan_chosen
        [ -z "$(caught)" ] || fail 100 "$(caught) must stay as it is, but these packages cannot be upgraded without it."
    fi
}
plan_chosen() {
    : >"$work/planned"
    if [ -s "$work/chosen" ]; then
        # shellcheck disable=SC2046 # names hold no blanks
        plan $(cat "$work/chosen")
    fi
}
plan "$@"
exclude_other_repositories
cp "$work/exclude" "$work/staying"
if $only_given || [ -s "$work/exclude" ]; then plan_others; fi

# Alpine keeps no older versions, so a package whose version is withheld stays as it is.
replan() {
    if $dist_upgrade; then plan --available; else plan; fi
    cut -f 1 "$work/withheld" | cat "$work/exclude" - >"$work/staying"
    plan_others
}
prepare_limit
limit_plan "$work/planned" "$work/now"

package_errors() { # plan: its packages that apk named in an error, with the reason
    cat "$said.errors" "$said" | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { if ($3 != "") name[$1 "-" $3] = $1; next }
        /^ERROR: / { package = $0; sub(/^ERROR: /, "", package); why = package; sub(/: .*/, "", package); sub(/^[^ ]*: /, "", why)
            if (package in name) print name[package], why }' "$1" - | sort -u
}

# apk fetches each package just before installing it, and skips one that it cannot fetch while still installing its
# dependents. So all are fetched first, and a missing one is left out with its dependents. They go into the system's
# cache if there is one, since a diskless system is rebuilt from it at boot, and otherwise into a temporary directory.
if ! $dry_run && [ -s "$work/planned" ]; then
    if [ ! -d "$root/etc/apk/cache" ]; then
        cp -p "$root"/var/cache/apk/APKINDEX.* "$work/cache" 2>/dev/null
        fetched=true
    fi
    # shellcheck disable=SC2046 # names hold no blanks
    apk_ cache download $(awk -F '\t' '$3 != "" { print $1 $4 "=" $3 }' "$work/planned")
    package_errors "$work/planned" >"$work/unfetched"
    if [ -s "$work/unfetched" ]; then
        cut -f 1 "$work/unfetched" >>"$work/staying"
        plan_others
    fi
fi

# The repository and size of each package, from the indexes.
if [ -s "$work/planned" ]; then
    list_origins
    indexes=$root/etc/apk/cache
    if [ ! -d "$indexes" ]; then indexes=$root/var/cache/apk; fi
    if $dry_run || $fetched; then indexes=$work/cache; fi
    for index in "$indexes"/APKINDEX.*.tar.gz; do
        tar -xzOf "$index" APKINDEX 2>/dev/null
    done | tee "$work/index" | awk -F : '$1 == "P" { name = $2 } $1 == "V" { version = substr($0, 3) }
        $1 == "S" { size = $2 } $0 == "" { if (name != "") print name "\t" version "\t" size; name = "" }' >"$work/sizes"
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { if (!seen[$1, $2]++) from[$1 FS $2] = $3; next } FILENAME == ARGV[2] { size[$1 FS $2] = $3; next }
        { print $1, $2, $3, from[$1 FS $3], "", size[$1 FS $3] }' "$work/origins" "$work/sizes" "$work/planned" >"$work/plan"
fi

leave
report_limit "$work/plan" "$work/now"

perform() {
    # shellcheck disable=SC2046 # names hold no blanks
    if $by_name; then set -- $(cat "$work/chosen"); fi
    apk_ upgrade "$@"
    result=$?
    # Packages from a local directory are not fetched first; apk skips one that is unavailable.
    installed | cut -f 1,2 >"$work/there"
    package_errors "$work/plan" | while IFS="$tab" read -r name why; do
        new=$(awk -F '\t' -v name="$name" '$1 == name { print $3 }' "$work/plan")
        grep -q -x -F -e "$name$tab$new" "$work/there" || printf '%s\t%s\tfailed\n' "$name" "$why"
    done >"$work/refused"
    cat "$work/refused" >>"$work/unfetched"
    # The exit code counts errors: if each is one of these or from a package script, everything else was done.
    explained=$(failed_scripts "$said" "$said.errors" | cat "$work/refused" - | grep -c .)
    if [ "$result" -le "$explained" ]; then result=0; fi
    return "$result"
}
carry_out "$@"
