# shellcheck shell=sh disable=SC2013,SC2046,SC2086
# Print a target's network from /proc, so that it needs neither ip nor ss. It sends nothing. network_reading.py reads the rows:
#
#   net  ipv4 ADDRESS static|-           static if a file of the network's configuration has it
#   net  ipv6 HEX DEVICE
#   net  route DEVICE HEX MASK           a network that the device is attached to
#   net  default 4|6
#   net  dhcp                            a program runs that may still get a lease
#   net  resolver ADDRESS                a name server that programs would ask
#   net  in|out HEX PORT STATE OWNER     a TCP connection; PORT is the server's
#   net  listens PORT                    beside loopback
#   net  neighbour ADDRESS               a machine with which it has exchanged packets, perhaps hours ago
#   net  read
export LC_ALL=C
# A simulated guest of the lab must not be given the network of its host.
if [ -n "${SIMULATED_GUEST:-}" ] || ! cd "${NANNY_ROOT:-}/proc" || [ ! -r net/fib_trie ]; then echo end; exit; fi

addresses() {
    configured=$(grep -rhsv '^[[:space:]]*#' /etc/network/interfaces /etc/network/interfaces.d /etc/systemd/network /etc/netplan \
        /etc/NetworkManager/system-connections /etc/sysconfig/network* /etc/conf.d/net | grep -viE 'dns|nameserver' | tr -cs '0-9.' ' ')
    for address in $(awk '/32 host LOCAL/ && last !~ /^127\./ && !seen[last]++ && ++count <= 100 { print last } { last = $2 }' net/fib_trie); do
        case " $configured " in *" $address "*) echo "ipv4 $address static" ;; *) echo "ipv4 $address -" ;; esac
    done
    awk '$4 == "00" && ++count <= 30 { print "ipv6", $1, $6 }' net/if_inet6
    awk 'NR == 1 || $1 == "*" { next }
        $8 == "00000000" { if (!defaults++) print "default 4"; next }
        $3 == "00000000" && $8 != "FFFFFFFF" && ++count <= 100 { print "route", $1, $2, $8 }' net/route
    awk '$2 == "00" && $10 != "lo" { print "default 6"; exit }' net/ipv6_route
    if grep -qsxE 'dhclient|udhcpc|dhcpcd|NetworkManager|systemd-network|wickedd-dhcp4' [0-9]*/comm; then echo dhcp; fi
}

name_servers() { awk '{ sub(/\r/, "") } $1 == "nameserver" && ++count <= 3 { print substr($2, 1, 60) }' "$1"; }

resolvers() {
    sources=$(sed -n 's/#.*//; s/^hosts://p' /etc/nsswitch.conf)
    case $sources in *resolve*) name_servers /run/systemd/resolve/resolv.conf ;; '' | *dns*) ;; *) return ;; esac
    listed=$(name_servers /etc/resolv.conf)
    # Without any, the C library asks the machine itself.
    for server in ${listed:-127.0.0.1}; do
        case $server in
            127.0.0.5[34]) ! grep -qs ': 3500007F:0035 ' net/udp || name_servers /run/systemd/resolve/resolv.conf ;;
            127.* | ::1) ! grep -hs ': [0-9A-F]*:0035 ' net/udp net/udp6 | grep -qv ': 3[56]00007F' || echo "$server" ;;
            *) echo "$server" ;;
        esac
    done
}

owners() {
    if docker_runs && ids=$(timeout 10 docker ps -q | head -n 100) && [ -n "$ids" ]; then
        timeout 10 docker container inspect -f 'container {{.State.Pid}} {{.Name}} {{.HostConfig.NetworkMode}}' $ids
    fi
    [ -d /run/systemd/system ] || service_processes | sed 's/^/script /'
    # A node has the processes of its guests too, and is no client that is restarted.
    [ -d /etc/pve/nodes ] || timeout 20 ls -ln self/fd [0-9]*/fd
}

connections() {
    owners | awk '
        function owner(pid,    file, line, unit, field, at, depth) {
            for (at = pid; at > 1 && depth++ < 20; at = field[2] + 0) {
                if (at in named) return named[at]
                file = at "/stat"; line = ""; getline line <file; close(file); sub(/.*\) /, "", line); split(line, field, " ")
            }
            unit = service[pid]; file = pid "/cgroup"
            while ((getline line <file) > 0) if (line !~ /\/user\.slice\// && sub(/\.service(\/.*)?$/, ".service", line) && sub(/.*\//, "", line)) unit = line
            close(file)
            return unit == "" ? "-" : unit
        }
        function list(folder, container,    pass, file, line, field, near, far, listens, way, row) {
            for (pass = 0; pass < 4; pass++) {
                file = folder (pass % 2 ? "net/tcp6" : "net/tcp")
                while ((getline line <file) > 0) {
                    split(line, field, " "); split(field[2], near, ":"); split(field[3], far, ":")
                    if (field[4] == "0A") listens[near[2] ""] = 1
                    if (pass < 2 || field[4] !~ /^0[14568]$/ || near[1] "" == far[1] "" || far[1] ~ /^(0+FFFF0000)?......7F$/) continue
                    # Those between the containers of one bridge would crowd the others out.
                    if (container != "" && near[1] ~ /1.AC$/ && substr(near[1], length(near[1]) - 3) == substr(far[1], length(far[1]) - 3)) continue
                    way = (near[2] "") in listens ? "in" : "out"
                    if (way == "in") row = near[2] " " field[4] " -"
                    else row = far[2] " " field[4] " " (field[10] in holder ? owner(holder[field[10]]) : container == "" ? "-" : container)
                    row = way " " far[1] " " row
                    # So would peers on the internet.
                    if (!seen[row]++ && ++count[way, far[1] ~ /(0A|1.AC|A8C0)$/] <= 50) print substr(row, 1, 200)
                }
                close(file)
            }
        }
        $1 == "container" { named[$2] = "container:" substr($3, 2); if ($4 !~ /^(host$|container:)/) inside[$2] = 1 }
        $1 == "script" { service[$2] = $3 }
        /^([0-9]+|self)\/fd:$/ { pid = $0 + 0 }
        pid > 1 && /^l.* socket:\[[0-9]+\]$/ { holder[substr($NF, 9, length($NF) - 9)] = pid }
        END { list("", ""); for (first in inside) list(first "/", named[first]) }'
}

neighbours() {
    cat net/tcp net/tcp6 | awk '$4 == "0A" && $2 !~ /(7F|^0+01000000):/ && ++count <= 60 { sub(/.*:/, "", $2); print "listens", $2 }'
    awk '$3 == "0x2" && ++count <= 60 { print "neighbour", $1 }' net/arp
}

{ addresses; resolvers | sed 's/^/resolver /'; echo read; connections; neighbours; } |
    awk '(size += length($0) + 5) < 15900 { gsub(/ /, "\t"); print "net\t" $0 }'
echo end
