# shellcheck shell=sh disable=SC2086
# Print how the services of a target are doing; sample.py reads the rows, whose fields are separated by tabs.
# Arguments: --all, or the units that ran before, which systemd may have unloaded by now. Follows user_units.sh and cron_jobs.sh.
export TZ=UTC LC_ALL=C
cd / || exit
now=$(date +%s)
read -r first </proc/1/stat
printf 'now\t%s\t%s\n' "$now" "$(cat /proc/sys/kernel/random/boot_id)-$(echo "${first##*) }" | cut -d ' ' -f 20)"
every='' since=180 recent=20
[ "${1:-}" != --all ] || { every=--all since=3600 recent=3600; shift; }
if [ -d /run/systemd/system ]; then
    wanted=Id,Names,Type,ActiveState,SubState,Result,UnitFileState,LoadState,NRestarts,ExecMainPID,ExecMainStartTimestamp
    wanted=$wanted,ExecMainExitTimestamp,ExecMainStatus,TimeoutStartUSec,Restart,CPUUsageNSec,Job,WantedBy,RequiredBy,TriggeredBy
    of_users=''
    for name; do
        shift
        case $name in user@*/*) of_users="$of_users $name" ;; *) set -- "$@" "$name" ;; esac
    done
    shown=$(timeout 30 systemctl show $every -p $wanted,InactiveExitTimestamp -- '*.service' '*.timer' '*.socket' '*.path' '*.mount' "$@") || exit
    # The journal tells a crash from a program that ends in order to be started again.
    printf '%s\n\n' "$shown" | awk -v wanted=$wanted -v every=$every '
        $0 != "" { key = $0; sub(/=.*/, "", key); has[key] = substr($0, length(key) + 2, 200); next }
        has["Id"] ~ /^[A-Za-z0-9:_.@\\-]+$/ && has["Id"] !~ /^(pve-container|lxc)@/ && !seen[has["Id"]]++ &&
            (has["Id"] ~ /\.service$/ || has["UnitFileState"] ~ /^(enabled|disabled|generated|masked)/) {
            failures = ticks = ""
            if (has["NRestarts"] > 0) {
                ask = "timeout 5 journalctl -q -o cat --since -20min MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c"
                ask = ask " \047UNIT=" has["Id"] "\047 | wc -l"
                ask | getline failures; close(ask)
            }
            if (every == "" && has["Result"] ~ /^(exit-code|start-limit-hit)$/ && has["UnitFileState"] ~ /^(enabled|generated)$/ && ++asked <= 10) {
                ask = "timeout 2 journalctl -q -o cat -n 40 -u \047" has["Id"] "\047 | grep -c -i -E \047address (already )?in use|EADDRINUSE\047"
                if ((ask | getline lines) > 0 && lines > 0) print "port_in_use\t" has["Id"]
                close(ask)
            }
            if (has["CPUUsageNSec"] !~ /^[0-9]+$/ && has["SubState"] == "running") {
                ask = "cut -d \")\" -f 2- /proc/" (has["ExecMainPID"] + 0) "/stat"
                if ((ask | getline ticks) > 0 && split(ticks, part, " ") > 15)
                    has["CPUUsageNSec"] = sprintf("%.0f", (part[12] + part[13] + part[14] + part[15]) * 1e7)
                close(ask)
            }
            # A daemon that forks, and each ExecStartPre, log before systemd knows the main process.
            if (every == "" && has["SubState"] == "running" && has["InactiveExitTimestamp"] != "" && has["InactiveExitTimestamp"] != has["ExecMainStartTimestamp"])
                print "start_began\t" has["Id"] "\t" has["InactiveExitTimestamp"]
            row = "unit"; count = split(wanted, keys, ",")
            for (i = 1; i <= count; i++) row = row "\t" has[keys[i]]
            print row "\t" failures
        }
        { split("", has) }' || exit
    user_units $of_users
    timeout 5 systemctl list-timers --full --no-legend 2>/dev/null | awk '$4 == "UTC" && NR <= 40 { print "next_run\t" $NF "\t" $2 " " $3 }'
    # Without nesting, journald of Debian 13 cannot start, and journalctl prints nothing or old lines, and ends with 0.
    case $(systemctl is-active systemd-journald.service) in failed | inactive) printf 'no_journal\n' ;;
        *) if last=$(timeout 5 journalctl -q -n 1) && [ -z "$last" ]; then printf 'no_journal\n'; fi ;;
    esac
else
    service_rows | while read -r name state pid keeper restarts boot ticks stamp _; do
        started=0 failures=0
        [ "$stamp" = - ] || started=$(stat -c %Y "${NANNY_ROOT:-}$stamp")
        if [ "$restarts" != 0 ] || [ "$state" = respawning ]; then
            failures=$(log_of "$name" --since $((now - 1200)) | grep -c -E ', (exited with return code [1-9]|terminated by signal)')
        fi
        printf 'script'
        printf '\t%s' "$name" "$state" "$pid" "$keeper" "$restarts" "$boot" "$ticks" "$started" "$failures"
        echo
    done
fi
# Errors that each service has logged lately, or in the hour before the patch. Those of SSH come from strangers.
{ log_of_all $((now - since)) 5000 2>/dev/null || printf '\nunread\n'; } | awk -v now="$now" -v recent=$recent '
    $0 == "unread" { print "unread\tjournal" }
    { unit = $5; sub(/(\[[0-9]+\])?:$/, "", unit); text = tolower(substr($0, index($0, $5) + length($5), 500)) }
    unit ~ ENVIRON["SERVICE_NAME"] && unit !~ /^(ssh|dropbear)/ &&
        text ~ /(^|[^a-z_\/=])(error|fatal|refused|denied)([^a-z_=]|$)|(error|exception): / {
        split($3, clock, ":")
        age = (now + 60 - 3600 * clock[1] - 60 * clock[2] - clock[3]) % 86400 - 60
        if (age <= recent) errors[unit]++
        # The lines of one stack trace are one error.
        if (!(unit in newest) || newest[unit] - age > 1) { third[unit] = second[unit]; second[unit] = newest[unit] ""; newest[unit] = age }
    }
    END {
        for (unit in errors) print "errors\t" unit "\t" errors[unit]
        for (unit in newest) printf "error_times\t%s\t%s\t%.0f\n", unit, (third[unit] == "" ? "" : sprintf("%.0f", now - third[unit])), now - newest[unit]
    }' || exit
cron_jobs "$(date +%s)"
if [ -S /run/supervisor.sock ] || [ -S /run/supervisor/supervisor.sock ]; then
    # Its exit code is 3 if a program is down, and 4 if Supervisor is.
    programs=$(timeout 10 supervisorctl status)
    case $? in 124 | 143) exit 124 ;; esac
    printf '%s\n' "$programs" | awk '$2 ~ /^[A-Z]+$/ { print "program\t" $1 "\t" $2 "\t" ($3 == "pid" ? $4 + 0 : "") }' || exit
fi
echo end
