# shellcheck shell=sh disable=SC2013,SC2016,SC2034,SC2046,SC2086
# Print the process behind each TCP port, also inside Docker's containers, and the sites of web servers.
# Follows sites.sh. listeners.py reads the rows:
#
#   listener  PORT INNER ADDRESS PID PROGRAM UNIT   INNER is the port in a container, whose PORT is 0 unless published
#   says      PID INNER http|other                  the protocol of a port, by the configuration of its proxy
#   upstream  PORT                                  a proxy passes HTTP to it
#   backend   PORT                                  a proxy passes another or an unknown protocol to it
#   site      NAME PID PORTS [alias]                PORTS are empty if unknown
#   web       remote|streams                        a proxy passes requests to other machines, or carries other protocols
#   user_port PORT UNIT                             the service of a user holds it
#   own       UNIT                                  it runs, and was not installed as a part of the distribution
#
# What cannot be read in time is left out. Such a port is not asked, and the report says so.
export LC_ALL=C
# A simulated guest of the lab must not be given the processes of its host.
cd "${NANNY_ROOT:-}/proc" || { echo end; exit; }
containers='' deadline=$(($(date +%s) + 30))
if docker_runs && ids=$(timeout 10 docker ps -q | head -n 100) && [ -n "$ids" ]; then
    fields='ports {{.State.Pid}} {{range $in, $all := .NetworkSettings.Ports}}{{range $all}}{{.HostPort}}:{{$in}} {{end}}{{end}}{{println}}'
    fields=$fields'{{range $k, $v := .Config.Labels}}{{printf "label %.200q=%.400q\n" $k $v}}{{end}}'
    containers=$(timeout 10 docker container inspect -f "$fields" $ids | sed 's/^label "/label /')
fi
# A node has the processes of its guests too.
guests=':/(lxc(/|\.payload|\.monitor)|qemu\.slice)'
if grep -qs ':/lxc' 1/cgroup; then guests='^$'; fi
listeners=$({
    printf '%s\n' "$containers" | grep '^ports '
    [ -d /run/systemd/system ] || service_processes | sed 's/^/process /'
    timeout 20 ls -ln self/fd $(grep -s -L -E "$guests" [0-9]*/cgroup | sed 's/cgroup$/fd/')
} | awk '
    function hex(digits,    i, sum) {
        for (i = 1; i <= length(digits); i++) sum = 16 * sum + index("123456789ABCDEF", substr(digits, i, 1))
        return sum
    }
    function word(value) { gsub(/[^!-~]|["\\]/, "_", value); return value == "" ? "-" : substr(value, 1, 100) }
    function owner(pid,    file, line, name, unit) {
        unit = service[pid]; file = pid "/comm"; getline name <file; close(file); file = pid "/cgroup"
        while ((getline line <file) > 0) if (line !~ /\/user\.slice\// && sub(/\.service(\/.*)?$/, ".service", line) && sub(/.*\//, "", line)) unit = line
        close(file)
        return pid "\t" word(name "") "\t" word(unit "")
    }
    function print_user_port(port, file,    line) {
        while ((getline line <file) > 0) if (match(line, /user@[0-9]+\.service\/([^\/]*\.slice\/)*[A-Za-z0-9:_.@-]+\.service/)) {
            line = substr(line, RSTART, RLENGTH); sub(/\/.*\//, "/", line); print "user_port\t" port "\t" line; break
        }
        close(file)
    }
    $1 == "process" { service[$2] = $3; next }
    function list(file, container,    line, field, place, port, pid, outer, i) {
        while ((getline line <file) > 0) {
            split(line, field, " "); split(field[2], place, ":")
            if (field[4] != "0A" || !(field[10] in holder)) continue
            port = hex(place[2] ""); pid = holder[field[10]]
            if (seen[port, pid]++ || container == "" && port in is_published) continue
            i = split(container == "" ? port : (container, port) in published ? published[container, port] : 0, outer, " ")
            for (; i > 0; i--) print "listener\t" outer[i] "\t" port "\t" place[1] "\t" owner(pid)
            if (container == "") print_user_port(port, pid "/cgroup")
        }
        close(file)
    }
    $1 == "ports" {
        for (i = 3; i <= NF; i++) if (split($i, part, /[:\/]/) == 3 && part[3] == "tcp" && !is_published[part[1]]++) {
            published[$2, part[2]] = published[$2, part[2]] " " part[1]; inside[$2] = 1
        }
    }
    /^([0-9]+|self)\/fd:$/ { pid = $0 + 0 }
    pid > 1 && /^l.* socket:\[[0-9]+\]$/ { inode = substr($NF, 9, length($NF) - 9); if (!(inode in holder) || pid < holder[inode]) holder[inode] = pid }
    END { list("net/tcp", ""); list("net/tcp6", ""); for (first in inside) { list(first "/net/tcp", first); list(first "/net/tcp6", first) } }
' | awk '++rows[$1] <= 80')
{
    printf '%s\n' "$listeners"
    [ -d /run/systemd/system ] || service_rows | awk '$2 == "running" && (" " $9 " " $10) ~ / \/(opt|srv|home|usr\/local)\// { print "own\t" $1 }'
    [ ! -d /run/systemd/system ] || timeout 10 systemctl show --state=running -p Id,FragmentPath,ExecStart '*.service' | awk '
        function end_unit() { if (is_own && name != "") print "own\t" name; is_own = 0 }
        /^Id=/ { name = substr($0, 4, 100) }
        /^FragmentPath=\/(etc|opt|srv|home|root|usr\/local)\/|^ExecStart=.*[= ]\/(opt|srv|home|usr\/local)\// { is_own = 1 }
        $0 == "" { end_unit() }
        END { end_unit() }'
    printf '%s\n' "$listeners" | awk '$6 ~ /^(nginx|openresty|apache2|httpd|haproxy|caddy|frankenphp|traefik)$/ && !seen[$5]++ { print $5, $6 }' |
        while read -r pid program && [ "$(date +%s)" -lt "$deadline" ]; do
            arguments=$(tr '\0' '\n' <"$pid/cmdline" | head -n 200) folder=$(readlink "$pid/cwd") executable=$(readlink "$pid/exe")
            print_sites "$program"
        done
} | awk '$1 == "site" { sites[++count] = $0; next }
    function put(row) { if ((size += length(row) + 1) < 13000) print row }
    NF { put($0) }
    END { for (i = 1; i <= count; i++) put(sites[i]) }'
echo end
