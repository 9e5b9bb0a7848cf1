# shellcheck shell=sh disable=SC2034,SC2154
# Run the repairs that the admin has prepared in the guest for its release upgrade.

repairs=$root/etc/nanny-ops/repairs.d
# Rounds of repairs for one step at which dpkg stops again and again.
repair_rounds=5
unrepaired=''

list_repairs() {
    for file in "$repairs"/*; do
        # The copies that editors, admins and package managers leave behind.
        case $(printf '%s' "${file##*/}" | tr '[:upper:]' '[:lower:]') in
            *~ | \#*\# | *.disabled | *.bak | *.bak[-._0-9]* | *.backup | *.orig | *.old | *.save | *.save.[0-9]* | *.rej | *.swp | *.tmp) continue ;;
            *.dpkg-* | *.ucf-*) continue ;;
        esac
        if [ -f "$file" ] || [ -L "$file" ]; then printf '%s\n' "$file"; fi
    done
}
is_of_root() { [ -n "$(find -L "$1" -prune -user root ! -perm -002 \( ! -perm -020 -o -group root \))" ]; }
has_mark() { case $(head -c 3 "$1" | od -A n -t x1 | tr -d ' ') in efbbbf | fffe* | feff*) ;; *) return 1 ;; esac; }
# Print why a repair cannot run, if so. It runs as root, so only root may be able to change it.
repair_flaw() { # file
    if [ ! -f "$1" ]; then
        echo 'it is a link to a file that is missing'
    elif [ ! -x "$1" ]; then
        echo "it is not executable; use 'chmod +x', or end its name with .disabled"
    elif real=$(readlink -f "$1") && ! { is_of_root "$real" && is_of_root "${real%/*}/" && is_of_root "$repairs" && is_of_root "${repairs%/*}"; }; then
        echo 'another user than root may change it or its folder'
    elif has_mark "$1"; then
        echo 'it begins with a byte order mark, so its interpreter is not found; save it as UTF-8 without that mark'
    elif head -n 1 "$1" | grep -q "^#!.*$(printf '\r')"; then
        echo 'its lines end with CRLF, so its interpreter is not found; save it with LF'
    fi
}
# Refuse the upgrade before its first change, rather than find out afterwards.
check_repairs() {
    list_repairs >"$work/repairs"
    while IFS= read -r file; do
        flaw=$(repair_flaw "$file")
        [ -z "$flaw" ] || fail 9 "the repair ${file#"$root"} cannot run: $flaw."
    done <"$work/repairs"
}

# Run all repairs in the order of their names; "unrepaired" then describes those that failed.
run_repairs() {
    unrepaired=''
    list_repairs >"$work/repairs"
    while IFS= read -r repair_file; do
        [ -z "$stopped" ] || return 0
        echo "== Running the repair ${repair_file##*/}"
        flaw=$(repair_flaw "$repair_file")
        if [ -z "$flaw" ]; then
            # Into a file: a service that the repair starts would keep a pipe open.
            (cd / && exec "$repair_file") </dev/null >"$work/repair" 2>&1
            repair_code=$?
            awk '{ print "   " $0 }' "$work/repair"
            last_line=$(awk 'NF { last = $0 } END { print substr(last, 1, 300) }' "$work/repair")
            [ "$repair_code" -eq 0 ] || flaw="it ended with exit code $repair_code${last_line:+ ($last_line)}"
        fi
        [ -z "$flaw" ] || unrepaired="${unrepaired:+$unrepaired; }the repair ${repair_file##*/} failed: $flaw"
    done <"$work/repairs"
}
# Let dpkg configure what it has unpacked; what it cannot is left to apt-get, which also says why.
finish_dpkg() {
    dpkg --force-confdef --force-confold --configure --pending </dev/null >"$work/finished" 2>&1
    cat "$work/finished"
}

# After a step has failed: run the repairs and the step again, for as long as that gets further. A repair may fail here,
# since what it needs of the new release may not be installed yet.
repair_step() { # arguments for apt-get; its exit code is in "code"
    [ -n "$(list_repairs)" ] || return 0
    repair_round=0
    while [ "$code" -ne 0 ] && [ -z "$stopped" ] && [ "$repair_round" -lt "$repair_rounds" ]; do
        repair_round=$((repair_round + 1))
        known >"$work/unrepaired"
        run_repairs
        [ -z "$stopped" ] || return 0
        echo "== Continuing after the repairs"
        finish_dpkg
        began=$(date +%s)
        attempt ${offline:+"$offline"} --fix-broken "$@"
        known >"$work/known"
        [ "$(cksum <"$work/known")" != "$(cksum <"$work/unrepaired")" ] || return 0
    done
}

# With all packages of the new release in place, each repair must succeed, and must leave dpkg finished.
repair_last() {
    run_repairs
    if [ -s "$work/repairs" ] || $resumes; then finish_dpkg; fi
    [ -z "$stopped" ] || conclude "$stopped" "it was stopped during the repairs."
    damage=$(interrupted)
    [ -z "$damage" ] || failed_packages "$work/finished" >"$work/failed"
    [ -z "$damage" ] || conclude 100 "dpkg could not finish $damage$(describe_cause "$work/finished")."
    [ -z "$unrepaired" ] || conclude 10 "$unrepaired."
    [ ! -s "$work/repairs" ] || note repairs
    [ ! -s "$work/repairs" ] || note warning text "Prepared repairs have run: $(sed 's|.*/||' "$work/repairs" | join ', ')."
}
