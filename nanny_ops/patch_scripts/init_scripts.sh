# shellcheck shell=sh disable=SC2016
# The services of a target without systemd: those of OpenRC, and any other process with a PID file, as under sysvinit.
# The profile, the restarts and the health check all read this one table. Its fields are separated by blanks:
#
#   service  NAME STATE PID KEEPER RESTARTS BOOT TICKS STAMP PROGRAM SCRIPT
#   process  PID NAME
#
#   STATE   running, respawning, starting, stopping, queued (the boot will come to it), done (it has no daemon), crashed,
#           failed or stopped
#   PID     the daemon itself, never its supervisor
#   KEEPER  supervisor, openrc, or pidfile if OpenRC does not know the process
#   BOOT    enabled, needed (by an enabled one) or disabled; "-" without an init script
#   TICKS   the CPU time of its processes
#   STAMP   a file that was written when the daemon started
#
# OpenRC's state is read from /run/openrc, since rc-status names no process. Most containers give a service no cgroup, so
# a process also belongs to the service of its ancestor.

awk_services='
function first_line(file,    line) { line = ""; getline line <file; close(file); return line }
function field(value) { return value ~ /^[!-~]+$/ ? value : "-" }
function last_part(path) { sub(/.*\//, "", path); return path }
function owner_of(pid,    depth) {
    for (depth = 0; pid > 1 && depth < 30 && !(pid in owner); depth++) pid = pid in parent ? parent[pid] : 0
    return pid in owner ? owner[pid] : ""
}
function follow_record(name,    options, pid) {
    options = "../run/openrc/options/" name "/"
    keeper[name] = first_line(options "start_time") != "" ? "supervisor" : "openrc"
    if (pid_file[name] != "") pid = first_line(".." first_line(options "chroot") pid_file[name]) + 0
    if (pid in parent) owner[pid] = name
    if (keeper[name] == "supervisor") {
        is_kept[name] = pid in parent
        restarts[name] = first_line(options "start_count")
        stamp[name] = options "child_pid"
        pid = first_line(stamp[name]) + 0
        if (pid in parent) owner[pid] = name
    }
    main[name] = pid + 0
}
function find_by_program(name,    pid, wanted) {
    wanted = substr(last_part(program[name] ""), 1, 15)
    for (pid in parent) if (parent[pid] <= 1 && !(pid in owner) && (title[pid] == wanted || group[pid] == name))
        if (!main[name] || pid + 0 < main[name]) main[name] = pid + 0
    if (main[name]) owner[main[name]] = name
}
function follow_pid_file(file,    name, part, pid) {
    name = substr(file, 8, length(file) - 11); pid = first_line(file) + 0
    sub(/^supervise-/, "", name)
    if (split(name, part, "/") == 2 && index(part[2], part[1]) == 1) name = part[2]
    if (pid == 1 || !(pid in parent) || (name in keeper) || (owner_of(pid) in program)) return
    keeper[name] = "pidfile"; main[name] = pid; stamp[name] = file; owner[pid] = name; names[name] = 1
}
function state_of(name) {
    if (("starting", name) in marked) return "starting"
    if (("stopping", name) in marked) return "stopping"
    if (name in keeper) return main[name] in parent ? "running" : is_kept[name] ? "respawning" : "crashed"
    if (("started", name) in marked) return "done"
    if (("failed", name) in marked) return "failed"
    # "local" comes last, and never ends if the admin runs a program in its foreground.
    return is_booting && (name in boot) && !(("starting", "local") in marked) ? "queued" : "stopped"
}
function add_needed(name,    list, count) {
    for (count = split(needs[name], list, " "); count > 0; count--)
        if (!(list[count] in boot)) { boot[list[count]] = "needed"; add_needed(list[count]) }
}
BEGIN { level = first_line("../run/openrc/softlevel"); is_booting = level ~ /^(sysinit|boot)$/ }
/^[0-9]+\/stat:/ {
    pid = $0 + 0; name = $0; sub(/^[^(]*\(/, "", name); sub(/\) [^)]*$/, "", name); sub(/.*\) /, "")
    if ($1 !~ /[ZX]/) { parent[pid] = $2 + 0; title[pid] = name; used[pid] = $12 + $13 + $14 + $15 }
    next
}
/^[0-9]+\/cgroup:/ { pid = $0 + 0; sub(/.*(:\/openrc\.|name=openrc:\/)/, ""); sub(/\/.*/, ""); group[pid] = $0; next }
{ count = split($0, part, "/"); name = part[count] }
part[4] ~ /^deptree:/ { split($0, part, "\047"); if (/_service=/) user = part[2]; else needs[user] = needs[user] " " part[2]; next }
part[4] == "daemons" {
    name = part[5]; value = substr($0, index($0, "=") + 1)
    if (/^[^=]*:exec=/) { program[name] = value; stamp[name] = substr($0, 1, index($0, ":exec=") - 1) }
    else if (/^[^=]*:pidfile=/) pid_file[name] = value
    else if (!(name in script) && value ~ /^\/(usr|opt|srv|var\/www)\//) script[name] = value
    next
}
/\.pid$/ { pid_files[++files] = $0; next }
name !~ /^[A-Za-z0-9_][A-Za-z0-9_.@-]*$/ { next }
name == "rc.starting" { is_booting = 1; next }
part[3] == "init.d" { has_script[name] = 1; if (level != "") names[name] = 1 }
part[3] == "runlevels" && (part[4] ~ /^(sysinit|boot|default)$/ || part[4] == level) { boot[name] = "enabled" }
part[3] ~ /^rc[2-5S]/ && level == "" { boot[substr(name, 4)] = "enabled" }
# An inactive service has started, and waits for something such as its tunnel.
part[3] == "openrc" { marked[part[4] == "inactive" ? "started" : part[4], name] = names[name] = 1 }
END {
    for (name in program) if (("started", name) in marked || ("starting", name) in marked) follow_record(name)
    for (name in keeper) if (!main[name]) find_by_program(name)
    for (i = 1; i <= files; i++) follow_pid_file(pid_files[i])
    for (name in names) if (name in boot) add_needed(name)
    for (pid in parent) {
        name = owner_of(pid + 0)
        if (name == "" && (group[pid] in names)) name = group[pid]
        # What runs below a server for logins belongs to its users.
        if (field(name) == "-" || name ~ /^(sshd?|dropbear)$|getty/ && !(pid in owner)) continue
        ticks[name] += used[pid]
        print "process", pid, name
    }
    for (name in names) if (field(name) != "-") {
        state = state_of(name)
        printf "service %s %s %d %s %d %s %.0f %s %s %s\n", name, state, main[name], (name in keeper ? keeper[name] : "openrc"),
            restarts[name], (!(name in has_script) ? "-" : name in boot ? boot[name] : "disabled"), ticks[name],
            field(substr(stamp[name], 3)), field(program[name] ""), field(script[name] "")
    }
}'

script_services() (
    cd -P "${root:-}/proc" 2>/dev/null || exit 0
    {
        grep -s -H '' [0-9]*/stat
        grep -s -H -E ':/openrc\.|name=openrc:/.' [0-9]*/cgroup
        grep -s -H -E '^(exec|pidfile|argv_[12])=|^depinfo_[0-9]+_(service|ineed_[0-9]+|iwant_[0-9]+)=' \
            ../run/openrc/daemons/*/001 ../run/openrc/deptree
        printf '%s\n' ../etc/init.d/* ../etc/runlevels/*/* ../etc/runlevels/*/*/* ../etc/rc[2-5S].d/S*
        for mark in started starting stopping inactive failed; do printf '%s\n' ../run/openrc/"$mark"/*; done
        [ ! -e ../run/openrc/rc.starting ] || echo rc.starting
        for file in ../run/*.pid ../run/*/*.pid; do [ ! -f "$file" ] || printf '%s\n' "$file"; done
    } | LC_ALL=C awk "$awk_services"
)
