# shellcheck shell=sh disable=SC2034,SC2154,SC2016
# List what a target serves, without what comes and goes by itself. The probe "services" and investigations run
# list_profile alone, so it needs no other part than init_scripts.sh.
#
# A row is "KIND NAME STATE PROGRAM UNIT", with "-" for what is unknown:
#   service  running, starting, on_demand (it may end when idle), failed, or job_failed
#   timer    running
#   port     tcp/80 or udp/53, and its addresses
#   socket   the path of a Unix socket
#   cluster  a cluster of PostgreSQL such as 15/main, and its port if it runs, else down
#   boot     a running service that is enabled
#   many     a kind that is left out, since it has too many rows
# The last row is "end" and a word that identifies the system. Without it the profile is incomplete.

# gawk 5.2 crashes when a function gets an element that its array lacks, so each such argument is made a string.
awk_profile='
function hex(digits,    i, sum) {
    for (i = 1; i <= length(digits); i++) sum = 16 * sum + index("123456789ABCDEF", substr(digits, i, 1))
    return sum
}
function address(digits,    i, out) {
    sub(/^0000000000000000FFFF0000/, "", digits)
    if (length(digits) == 8) for (i = 7; i > 0; i -= 2) out = out "." hex(substr(digits, i, 2))
    else if (digits ~ /^0+(01000000)?$/) return digits ~ /1/ ? "::1" : "::"
    else for (i = 1; i < 32; i += 8) out = out ":" substr(digits, i + 6, 2) substr(digits, i + 4, 2) ":" substr(digits, i + 2, 2) substr(digits, i, 2)
    return tolower(substr(out, 2))
}
function word(value) {
    gsub(/[^!-~]|["\\]/, "_", value)
    return value == "" ? "-" : substr(value, 1, 200)
}
function add(kind, name, state, pid,    key) {
    key = kind " " word(name)
    if (!(key in states)) { keys[++count] = key; kinds[count] = kind; rows[kind]++ }
    states[key] = state
    if (!(key in owners)) owners[key] = word(program[pid] "") " " word(unit[pid] "")
}
function end_unit(    name, enabled, job, state) {
    name = has["Id"]; enabled = has["UnitFileState"] ~ /^enabled/; state = has["ActiveState"]
    job = has["TriggeredBy"] ~ /\.(timer|path)/ && !enabled || has["Type"] == "oneshot"
    if (state == "failed" || has["SubState"] ~ /^auto-restart/ && has["Result"] != "success") {
        state = job && !enabled || has["Transient"] == "yes" ? "job_failed" : "failed"
    } else if (job || has["SubState"] == "exited" || state == "inactive") {
        state = ""
        if (job && has["SubState"] != "exited") passing[name] = 1
    } else if (has["TriggeredBy"] != "" || has["Transient"] == "yes" || has["BusName"] != "" && !enabled) {
        state = "on_demand"; idles[name] = has["Transient"] != "yes"
        # One that is enabled too, as MariaDB is, keeps the sockets that it has opened itself.
        closes[name] = idles[name] && !enabled
    } else state = state == "activating" ? "starting" : "running"
    if (state != "" && name ~ /\.timer$/) { if (state == "running") add("timer", name, state, 0) }
    else if (state != "" && name != "" && name !~ incidental) add("service", name, state, has["MainPID"] "")
    if (state == "running" && enabled && name ~ /\.service$/ && name !~ incidental) print "boot " word(name)
    split("", has)
}
# Of the processes that share a socket, its owner is init, which keeps it for an idle service, else the first of a service.
function rank(pid) {
    return pid == 1 || unit[pid] != "" ? pid : pid + 10000000
}
# Jobs, guests, the helpers that Samba starts on demand, and the private sockets of logins do not last.
function lasts(inode, local,    pid) {
    pid = holder[inode] ""
    if (program[pid] ~ /^(samba-dcerpcd|rpcd_)/) return 0
    return !(unit[pid] in passing) && !(pid in of_guest) && !(local && (pid in of_session) && !(1 in of_session))
}
BEGIN {
    incidental = "^(user@|user-runtime-dir@|pve-container(-debug)?@|lxc@|nanny-job|apt-daily|apt-news|dnf|yum|zypp|packagekit" \
        "|unattended|systemd-(hostnamed|localed|timedated|coredump)|polkit|fwupd|anacron|e2scrub|sshd?@)|getty"
}
/^[A-Za-z]+=/ { key = $0; sub(/=.*/, "", key); has[key] = substr($0, length(key) + 2); next }
$0 == "" { end_unit(); next }
$1 == "process" { unit[$2] = $3; next }
$1 == "service" {
    state = $3 ~ /crashed|failed/ ? "failed" : $3 ~ /starting|respawning/ ? "starting" : $3
    if (state ~ /running|starting|failed/ && $2 !~ incidental) add("service", $2, state, $4)
    next
}
$1 == "end" { identity = word($2); next }
/^([0-9]+|self)\/fd:$/ { pid = $0 + 0; next }
/^l.* socket:\[[0-9]+\]$/ {
    inode = substr($NF, 9, length($NF) - 9)
    if (!(inode in holder) || rank(pid) < rank(holder[inode])) holder[inode] = pid
    next
}
{ file = $0; sub(/:.*/, "", file); $0 = substr($0, length(file) + 2) }
file ~ /^[0-9]+\/stat$/ {
    name = $0; sub(/^[^(]*\(/, "", name); sub(/\) [^)]*$/, "", name)
    if ($0 !~ /\) [ZX] [^)]*$/) program[file + 0] = name
}
file ~ /^[0-9]+\/cgroup$/ {
    if ($0 ~ /:\/(qemu\.slice|lxc\.monitor)/) of_guest[file + 0] = 1
    if ($0 ~ /\/user\.slice\//) of_session[file + 0] = 1
    else if (systemd && sub(/\.service(\/.*)?$/, ".service") && sub(/.*\//, "")) unit[file + 0] = $0
}
file ~ /\.pid$/ && program[$1] != "" { running[substr(file, 8, length(file) - 11)] = $1 }
file ~ /postgresql\.conf$/ {
    split(file, part, "/"); name = part[4] "/" part[5]; pid = running["postgresql/" part[4] "-" part[5]] ""
    if (sub(/^[ \t]*port[^0-9]*/, "") && pid != "") add("cluster", name, $0 + 0, pid)
    else if (!(("cluster " name) in states)) add("cluster", name, pid == "" ? "down" : 5432, pid)
}
file ~ /^net\/(tcp|udp)/ && $4 == (file ~ /tcp/ ? "0A" : "07") {
    split($2, part, ":"); host = address(part[1]); port = hex(part[2]); local = host ~ /^(127\.|::1$)/
    name = substr(file, 5, 3) "/" port; pid = holder[$10] ""
    # The kernel and clients choose these ports by chance; then consoles, forwarded displays, an idle CUPS, NFS and Ceph.
    if (port >= 32768 && port <= 60999 || name ~ /^udp/ && (port > 1023 || port == 68 || port == 546 || port == 0)) next
    if (local && port >= 5900 && port < 6100 || unit[pid] ~ /^cups/ && idles[unit[pid]]) next
    if (program[pid] ~ /^rpc/ && port != 111 || program[pid] ~ /^ceph-/ && port >= 6800 && port <= 7568) next
    if (!lasts($10, local) || seen[name, host]++ || ++bound[name, local] > 3) next
    addresses[name] = addresses[name] "," host
    add("port", name, substr(addresses[name], 2), pid)
}
file == "net/unix" && $4 == "00010000" && lasts($7, 1) && !closes[unit[holder[$7]]] {
    name = $8; sub(/^\/var\/run\//, "/run/", name)
    if (name !~ /^\/(run|var\/(lib|opt|www)|opt|srv|home)\/|^\/tmp\/([^\/]*\.sock|\.s\.PGSQL\.[0-9]+)$/) next
    if (name ~ /^\/run\/(user|systemd|udev|docker|containerd\/s|screen|credentials|nanny[^\/]*)\/|\/\.[^s]/) next
    # A long number is that of a process or a session.
    if (name ~ /\.s\.PGSQL\./ || name !~ /[0-9][0-9][0-9]|[0-9][a-f]+[0-9]+[a-f]+[0-9]/) add("socket", name, "listening", holder[$7] "")
}
END {
    for (i = 1; i <= count; i++) if (rows[kinds[i]] <= 400) print keys[i], states[keys[i]], owners[keys[i]]
    for (kind in rows) if (rows[kind] > 400) print "many " kind
    if (identity != "") print "end " identity
}'

# shellcheck disable=SC2013,SC2086 # these paths hold no blanks
list_profile() (
    cd -P "${root:-}/proc" 2>/dev/null && [ -r net/tcp ] || exit 0
    systemd=0 guests=':/lxc(/|\.payload)' files='' folders=''
    [ ! -d ../run/systemd/system ] || systemd=1
    {
        # A node has the processes of its containers too, but not their sockets.
        while read -r group; do case $group in *:/lxc*) guests='^$' ;; esac; done <1/cgroup
        for file in $(grep -s -L -E "$guests" [0-9]*/cgroup); do
            files="$files $file ${file%/*}/stat" folders="$folders ${file%/*}/fd"
        done
        timeout 20 grep -s -H -E '^0::|name=systemd:|^[0-9]+ \(|^ *[0-9]+$|^[[:space:]]*(port|data_directory)[ =]' \
            $files ../run/postgresql/*.pid ../etc/postgresql/*/*/postgresql.conf
        [ $? -lt 124 ] || exit
        [ $systemd = 0 ] || timeout 20 systemctl show --state=running,waiting,activating,reloading,failed \
            -p Id,Type,ActiveState,SubState,Result,UnitFileState,TriggeredBy,Transient,BusName,MainPID '*.service' '*.timer' || exit
        [ $systemd = 1 ] || script_services || exit
        echo
        timeout 20 ls -ln self/fd $folders
        [ $? -lt 124 ] || exit
        grep -s -H -E ' (0A|07|00010000) ' net/tcp net/tcp6 net/udp net/udp6 net/unix
        identity=''
        read -r identity <../etc/machine-id
        printf 'end %.12s\n' "${identity:-$(uname -n)}"
    } 2>/dev/null </dev/null | LC_ALL=C awk -v systemd=$systemd "$awk_profile"
)

# --- for patch scripts only ------------------------------------------------------------------------------------------

# Whether something that listened before may yet come back: its service runs, and has opened nothing in its place. What
# belongs to no known service gets only the first pauses.
still_starting() { # seconds of the next pause
    printf '%s\nnow\n%s\n' "$profile_before" "$profile" | awk -v pause="$1" '$0 == "now" { now = 1 }
        !now { had[$1, $2] = $3; if ($1 == "port" || $1 == "socket") owner[$1, $2] = $5; next }
        $1 == "service" && $3 !~ /failed/ { runs[$2] = 1; if ($3 == "starting" && had[$1, $2] == "running") waits = 1 }
        $1 == "port" || $1 == "socket" { if (($1, $2) in owner) delete owner[$1, $2]; else runs[$5] = 0 }
        END { for (key in owner) if (runs[owner[key]] || owner[key] == "-" && pause < 4) waits = 1; exit !waits }'
}

# Print the profile as notes. After a change, services get up to 30 s to open their sockets again.
report_profile() { # before or after; true to wait
    profile=$(list_profile)
    if [ "$1" = before ]; then profile_before=$profile; fi
    for profile_pause in 1 2 4 8 15; do
        if ! $2 || ! still_starting "$profile_pause"; then break; fi
        sleep "$profile_pause"
        profile=$(list_profile)
    done
    printf '%s\n' "$profile" | awk -v stage="$1" '
        function flush() { if (rows != "") print "nanny-note {\"kind\":\"profile\",\"stage\":\"" stage "\",\"rows\":[" substr(rows, 2) "]}"; rows = "" }
        $0 != "" { rows = rows ",\"" $0 "\""; if (length(rows) > 2500) flush() } END { flush() }'
}
