#!/bin/sh
# Upgrade packages with pacman. POSIX sh: runs under dash, busybox ash and bash.
#
#   pacman.sh [--dry-run] [--exclude=a,b] [--dist-upgrade] [--autoremove] [--conffiles=keep|hold-back]
#             [--lock-timeout=SECONDS] [--repair] [--verbose]
#             [--restart-services] [--restart-except=a,b] [--restart-also=a,b] [--inventory=SHA256]
#
# Arch supports only full system upgrades, so --only is refused: a new package may not even start with old libraries.
# --exclude is accepted like pacman's --ignore, at the user's risk: packages that depend on the newer version of an
# excluded one are left out too, but pacman cannot detect all breakage. The same applies to --conffiles=hold-back.
# --security-only is refused, since Arch does not mark security updates. --dist-upgrade also downgrades if the
# repositories have only older versions. The databases are fetched into a temporary directory and installed only when
# the upgrade starts: a system whose databases are newer than its packages is already partially upgraded.
self=pacman.sh
name_pattern='[A-Za-z0-9_][A-Za-z0-9_.+:@-]*'
manager=pacman program=pacman
family='Arch Linux, Manjaro, EndeavourOS and what else is like Arch'
lock_words='unable to lock database'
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
. "${0%/*}/node.sh"
. "${0%/*}/runtime.sh"
. "${0%/*}/coverage.sh"
. "${0%/*}/overwritten.sh"
. "${0%/*}/steps.sh"
. "${0%/*}/cause.sh"
options "$@"
if $only_given; then fail 2 "--only: Arch can only be upgraded as a whole; use --exclude to leave packages out."; fi
if $security_only; then fail 2 "--security-only: Arch does not mark security updates."; fi
begin arch archlinux manjaro
kernels=replaced
chmod 755 "$work" # pacman downloads as a separate user, which needs access
database=$(pacman-conf DBPath 2>/dev/null)
database=$root${database:-/var/lib/pacman}
database=${database%/}
lock_files=$database/db.lck

sandbox='' settings=$root/etc/pacman.conf merge=''
merged() { # one stream: only the preceding line shows whose script failed
    "$@" 2>&1
}
pacman_() {
    # shellcheck disable=SC2086 # one word or none
    unlocked $merge pacman --config "$settings" $sandbox --noconfirm --noprogressbar --color never "$@"
    result=$?
    if [ "$result" -ne 0 ] && [ -z "$sandbox" ] && grep -q -i -E 'landlock|sandbox' "$said" "$said.errors"; then
        echo "This kernel does not support pacman's download sandbox; continuing without it."
        sandbox=--disable-sandbox
        pacman_ "$@"
        result=$?
    fi
    return "$result"
}

# --- interrupted transactions ------------------------------------------------------------------------------------------

# pacman keeps its lock file open while it runs, and closes it just before removing it; a lock file that remains and is
# not open is stale.
stale_lock() {
    [ -e "$lock_files" ] && [ -z "$(lock_holder)" ]
}
if stale_lock && sleep 1 && stale_lock; then
    cut_short "a stale lock, $lock_files, which no process has open" rm -f "$lock_files"
fi
reinstall() { # folder of a package whose record is incomplete
    name=${1##*/}
    name=${name%-*-*}
    rm -rf "$1"
    pacman_ -Sy --overwrite '*' "$name"
}
for folder in "$database"/local/*/; do
    folder=${folder%/}
    if [ ! -d "$folder" ] || { [ -s "$folder/desc" ] && [ -e "$folder/files" ]; }; then continue; fi
    cut_short "a half-installed package, ${folder##*/}" reinstall "$folder"
done
older() { # two folders of one package: the one of the older version
    if [ "$(vercmp "$(field VERSION "$1")" "$(field VERSION "$2")")" -gt 0 ]; then echo "$2"; else echo "$1"; fi
}
field() { # name, folder
    sed -n "/^%$1%/{n;p;q;}" "$2/desc"
}
last='' last_folder=''
for folder in "$database"/local/*/; do
    folder=${folder%/}
    if [ ! -s "$folder/desc" ]; then continue; fi
    name=$(field NAME "$folder")
    if [ "$name" = "$last" ]; then
        wrong=$(older "$last_folder" "$folder")
        cut_short "a package installed in two versions; ${wrong##*/} is the older one" rm -rf "$wrong"
    fi
    last=$name last_folder=$folder
done

# --- available updates -------------------------------------------------------------------------------------------------

mkdir -p "$work/db/sync"
ln -s "$database/local" "$work/db/local"
cp -p "$database"/sync/*.db "$database"/sync/*.sig "$work/db/sync" 2>/dev/null # then only what has changed is fetched
fetch() {
    pacman_ --dbpath "$work/db" --logfile /dev/null -Sy
}
leave_out() { # file of repositories: a configuration without them
    pacman-conf | awk 'FILENAME == ARGV[1] { out["[" $0 "]"] = 1; next } /^\[/ { off = ($0 in out) } !off' "$1" - >"$work/pacman.conf"
    settings=$work/pacman.conf
}
: >"$work/missed-why"
if ! fetch; then
    # pacman aborts at the first unreachable repository, so refresh them one at a time.
    cp "$said.errors" "$work/first-errors"
    pacman-conf --repo-list | sort -u >"$work/repositories"
    # shellcheck disable=SC2094 # nothing is written to the list of all
    while read -r repository; do
        grep -v -x -F -e "$repository" "$work/repositories" >"$work/others"
        leave_out "$work/others"
        fetch && continue
        echo "$repository" >>"$work/missed"
        printf '%s\t%s\n' "$repository" "$(cause "$said.errors" "$said")" >>"$work/missed-why"
    done <"$work/repositories"
    if [ "$(comm -23 "$work/repositories" "$work/missed" | grep -c .)" -eq 0 ]; then
        fail_refresh "the package databases could not be refreshed$(describe_cause "$work/first-errors")."
    fi
    # An old database may name packages that can no longer be fetched, which would abort the whole upgrade.
    while read -r repository; do rm -f "$work/db/sync/$repository.db"; done <"$work/missed"
    leave_out "$work/missed"
fi
report_missed "$work/missed-why"

installed() {
    pacman -Q >"$work/listed" 2>"$work/list-errors" || return 1
    tr ' ' '\t' <"$work/listed" | sort
}
installed >"$work/now" || fail 100 "pacman cannot list the installed packages$(describe_cause "$work/list-errors")."
unlocked pacman --config "$settings" --dbpath "$work/db" --color never -Qu
awk -v OFS='\t' '$3 == "->" { print $1, $2, $4 }' "$said" >"$work/available"
awk '$3 == "->" && /\[ignored\]/ { print $1 }' "$said" >"$work/locked"

# --- the plan ----------------------------------------------------------------------------------------------------------

verb=-Su
if $dist_upgrade; then verb=-Suu; fi
ignored=$work/ignored
exclude_for_node
cat "$work/exclude" >"$ignored"

print_plan() {
    set -- $verb
    if [ -s "$ignored" ]; then set -- "$@" --ignore "$(sort -u "$ignored" | paste -s -d , -)"; fi
    pacman_ --dbpath "$work/db" --logfile /dev/null "$@" --print --print-format "%n${tab}%v${tab}%r${tab}%s"
}

# Repeatedly leave out the packages that depend on one that is left out.
plan() {
    tries=0
    until print_plan; do
        stuck=$(sed -n "s/^:: unable to satisfy dependency .* required by \([^ ]*\)$/\1/p
            s/^:: installing \([^ ]*\) (.*breaks dependency .*/\1/p" "$said" "$said.errors" | head -n 1)
        tries=$((tries + 1))
        if [ -z "$stuck" ] || [ ! -s "$ignored" ] || [ "$tries" -gt 200 ] || grep -q -x -F -e "$stuck" "$ignored"; then
            cat "$said" "$said.errors" >&2
            fail 100 "pacman cannot plan this upgrade$(describe_cause "$said.errors" "$said")."
        fi
        echo "$stuck" >>"$work/along"
        echo "$stuck" >>"$ignored"
    done
    {
        awk -F '\t' 'FILENAME == ARGV[1] { old[$1] = $2; next } NF == 4 { print $1 "\t" old[$1] "\t" $2 "\t" $3 "\t\t" $4 }' "$work/now" "$said"
        sed -n 's/^:: Replace \([^ ]*\) with .*/\1/p' "$said" |
            awk -F '\t' 'FILENAME == ARGV[1] { old[$1] = $2; next } { print $1 "\t" old[$1] "\t\t\t\t" }' "$work/now" -
    } | sort -u >"$work/plan"
}
plan
if [ "$conffiles" = hold-back ] && [ -s "$work/plan" ]; then
    # shellcheck disable=SC2046 # names hold no blanks
    pacman -Qii $(awk -F '\t' '$2 != "" && $3 != "" { print $1 }' "$work/plan") 2>/dev/null </dev/null |
        awk '/^Name/ { name = $3 } /\[modified\]|^MODIFIED/ { print name }' | sort -u >"$work/modified"
    if [ -s "$work/modified" ]; then
        cat "$work/modified" >>"$ignored"
        plan
    fi
fi
if [ -s "$ignored" ]; then echo "Packages are left out. Arch does not support partial upgrades; other packages may break."; fi

if $autoremove; then
    pacman -Qdtq >"$work/orphans" 2>/dev/null
    if [ -s "$work/orphans" ]; then
        # shellcheck disable=SC2046 # names hold no blanks
        pacman_ -Rs --print --print-format "%n${tab}%v" $(cat "$work/orphans") ||
            fail 100 "pacman cannot plan the removal of orphans$(describe_cause "$said.errors" "$said")."
        awk -F '\t' 'NF == 2 { print $1 "\t" $2 "\t\t\t\t" }' "$said" >"$work/removals"
        plan_removals
    fi
fi

why_left() { # name
    if is_excluded "$1"; then echo excluded; return; fi
    if grep -q -x -F -e "$1" "$work/modified"; then echo conffile; return; fi
    if grep -q -x -F -e "$1" "$work/locked"; then echo held; return; fi
    echo kept_back
}
leave

perform() {
    wait_for_lock
    mkdir -p "$database/sync"
    cp -Rp "$database/sync" "$work/sync-before"
    cache=$root$(pacman-conf CacheDir 2>/dev/null | head -n 1 | grep . || echo /var/cache/pacman/pkg)
    begin_downloads "$cache"
    merge=merged
    cp -p "$work"/db/sync/* "$database/sync/" || fail 100 "the databases cannot be written to $database/sync."
    : >"$work/all-said"
    : >"$work/all-errors"
    result=0
    # Signatures of the new packages may be made with keys that only the new keyring holds.
    # shellcheck disable=SC2013 # names hold no blanks
    for keyring in $(awk -F '\t' '$2 != "" && $3 != "" && $1 ~ /-keyring$/ { print $1 }' "$work/plan"); do
        [ "$result" -ne 0 ] || one_step -S "$keyring"
    done
    set -- $verb
    if [ -s "$ignored" ]; then set -- "$@" --ignore "$(sort -u "$ignored" | paste -s -d , -)"; fi
    [ "$result" -ne 0 ] || one_step "$@"
    # shellcheck disable=SC2046 # names hold no blanks
    if [ "$result" -eq 0 ] && [ -s "$work/removals" ]; then one_step -R $(cut -f 1 "$work/removals"); fi
    mv "$work/all-said" "$said"
    mv "$work/all-errors" "$said.errors"
    awk -F '\t' '$3 != "" { print $1 "-" $3 "-" }' "$work/plan" | record_downloads
    if [ "$result" -ne 0 ]; then databases_back; else remove_downloads "$cache"; fi
    return "$result"
}
databases_back() { # if nothing was upgraded: newer databases with older packages would be a partial upgrade
    installed >"$work/still"
    if [ -s "$work/still" ] && [ -z "$(differences "$work/before" "$work/still")" ]; then
        rm -f "$database"/sync/*
        cp -p "$work"/sync-before/* "$database/sync/" 2>/dev/null
    fi
}
one_step() {
    pacman_ "$@"
    result=$?
    cat "$said" >>"$work/all-said"
    cat "$said.errors" >>"$work/all-errors"
}

list_inventory() {
    pacman --config "$settings" --dbpath "$work/db" --color never -Sl </dev/null >"$work/repository-of"
    awk -v OFS='\t' 'FILENAME == ARGV[1] { if (!($2 in origin)) origin[$2] = $1; next }
        function flush() { print field["%NAME%"], field["%VERSION%"], field["%ARCH%"], field["%BASE%"], "", "", origin[field["%NAME%"]]; split("", field) }
        FNR == 1 { flush() } key != "" { field[key] = $0 } { key = /^%(NAME|VERSION|ARCH|BASE)%$/ ? $0 : "" }
        END { flush() }' "$work/repository-of" "$database"/local/*/desc
}
package_files() {
    { pacman -Ql </dev/null || mark_code_unread; } | grep -F -f "$work/stems" | sed "s/ /$tab/"
}
# A configuration file has "backup file:" instead of "warning:". Each package that was checked gets a line of totals.
changed_files() {
    # shellcheck disable=SC2046 # names hold no blanks
    pacman --color never -Qkk $(cat "$1") >"$work/verified" 2>&1
    sed -n -E "s,^warning: ([^ ]*): (/.*) \((Size|[A-Z0-9]* checksum) mismatch\)\$,\1$tab\2,p" "$work/verified"
    [ "$(grep -c -E '^[^ ]*: ([0-9]+ total file|no mtree file)' "$work/verified")" -ge "$(grep -c . "$1")" ]
}
install_times() {
    stat -c "%n$tab%Y" "$database"/local/*/desc | sed 's|-[^-]*-[^-]*/desc\([^/]*\)$|\1|; s|.*/||'
}

after() {
    kernel_alone
}
carry_out "$@"
