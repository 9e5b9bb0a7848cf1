# shellcheck shell=sh disable=SC2086
# Print what is needed to ask the servers of a target, and what its databases answer to root over their own sockets.
# Arguments: --all, or the sockets of the databases that answered before; so a login that is refused is tried once.
export LC_ALL=C
cd / || exit
if [ -d /run/systemd/system ]; then
    shown=$(timeout 20 systemctl show --state=active -p Id,Listen,Triggers '*.socket') || exit
    printf '%s\n\n' "$shown" | awk '
        /^Listen=([^\/@ ]*:)?[0-9]+ \(Stream\)/ { port = $1; sub(/.*[=:]/, "", port); ports[port] = 1 }
        /^Id=/ { name = substr($0, 4); sub(/\.socket$/, ".service", name) }
        /^Triggers=[^ @]*\.service$/ { service = substr($0, 10) }
        $0 == "" { for (port in ports) print "activated\ttcp/" port "\t" (service != "" ? service : name); split("", ports); service = "" }' || exit
fi
if grep -rqsiE '^[[:space:]]*ignoreself[[:space:]]*[=:][[:space:]]*(false|no|off|0)' /etc/fail2ban; then printf 'guard\tdistrusts_itself\n'; fi
ip -4 -o address show scope global | awk 'NR == 1 { sub(/\/.*/, "", $4); print "address\t" $4 }'
runs() { grep -qsx "$1" /proc/[0-9]*/comm; }
zones() { awk -v program="$1" -v kind="${2:-zone}" '{ sub(/\.$/, "", $1) } $1 != "" && $1 !~ /^(localhost|(0|127|255)\.in-addr\.arpa)$/ && ++count <= 20 { print kind "\t" program "\t" $1 }'; }
dnsmasq_knows_localhost() {
    grep -qsE '^127\.[^#]*[[:space:]]localhost([[:space:]]|$)' /etc/hosts || return
    ! {
        grep -rhs '' /etc/dnsmasq.conf /etc/dnsmasq.d
        grep -slx dnsmasq /proc/[0-9]*/comm | while read -r file; do tr '\0' '\n' <"${file%/*}/cmdline"; done
    } | grep -qE '^[[:space:]]*((--)?no-hosts|-h$)'
}
# Only a client with a login could see that RabbitMQ blocks its publishers, and its own tools take seconds.
if runs beam.smp && [ -d /var/log/rabbitmq ]; then
    tail -q -c 1000000 /var/log/rabbitmq/*@*.log | awk '
        /Starting RabbitMQ/ { split("", alarms) }
        match($0, /[a-z]+ resource limit alarm (set|cleared)/) { split(substr($0, RSTART, RLENGTH), word, " "); alarms[word[1]] = word[5] }
        END { state = "accepted"; for (kind in alarms) if (alarms[kind] == "set") state = "blocked"; print "publishers\trabbitmq-server.service\t" state }'
fi
if [ "${1:-}" = --all ]; then
    if runs named; then
        listed=$(timeout 10 named-checkconf -l)
        printf '%s\n' "$listed" | awk '$4 == "master" || $4 == "primary"' | zones named
        printf '%s\n' "$listed" | awk '$4 == "slave" || $4 == "secondary"' | zones named secondary
        # Debian 12 gives it a zone of that name, and Debian 13 does not.
        printf 'no_localhost\tnamed\n'
    fi
    if runs dnsmasq && ! dnsmasq_knows_localhost; then printf 'no_localhost\tdnsmasq\n'; fi
    if runs pdns_server; then { timeout 10 pdnsutil list-all-zones native; timeout 10 pdnsutil list-all-zones primary; } | zones pdns_server; fi
    if runs knotd; then timeout 10 knotc zone-status +role | sed -n 's/^\[\(.*\)\] role: master.*/\1/p' | zones knotd; fi
    set -- /run/mysqld/mysqld.sock /var/lib/mysql/mysql.sock /run/postgresql/.s.PGSQL.*[0-9]
fi
ask() { # protocol, socket, and a command that prints the name of each step that passes
    protocol=$1 socket=$2
    shift 2
    said=$(timeout 15 "$@" 2>&1 </dev/null)
    code=$?
    case $code in
        0) problem='' words='' ;;
        124 | 143) problem='it gives no answer in time' words='' ;;
        *) problem="its client ends with exit code $code" words=$(printf '%s' "$said" | tr '\t\n' '  ' | cut -c 1-400) ;;
    esac
    printf 'answer\t%s\t%s\tanswers a query\t%s\t%s\n' "$protocol" "$socket" "$problem" "$words"
    [ $code != 0 ] || printf '%s\n' "$said" | tr '\t' ' ' | awk '/^accepts writes$/ { print }
        /^has the database / { names[++count] = $0 }
        END { if (count > 40) print "has many databases"; else for (i = 1; i <= count; i++) print names[i] }' |
        while read -r step; do printf 'answer\t%s\t%s\t%.100s\t\t\n' "$protocol" "$socket" "$step"; done
}
for socket; do
    [ -S "$socket" ] || continue
    case $socket in
        */.s.PGSQL.*)
            command -v psql >/dev/null || continue
            # BusyBox has no runuser. The words after "--" become the arguments of su's shell.
            # shellcheck disable=SC2016
            if command -v runuser >/dev/null; then set -- runuser -u postgres --; else set -- su -s /bin/sh -c 'exec "$0" "$@"' -- postgres; fi
            ask PostgreSQL "$socket" "$@" "$(command -v psql)" -X -w -A -t -h "${socket%/*}" -p "${socket##*.}" -d postgres -c "
                SELECT 'accepts writes' WHERE current_setting('transaction_read_only') = 'off'
                UNION ALL (SELECT 'has the database ' || datname FROM pg_database WHERE datallowconn ORDER BY oid)" ;;
        *)
            program=$(command -v mariadb || command -v mysql) || continue
            ask MySQL "$socket" "$program" --no-defaults --protocol=socket --socket="$socket" -u root -N -B -e "
                SELECT 'accepts writes' FROM DUAL WHERE @@read_only = 0;
                SELECT CONCAT('has the database ', schema_name) FROM information_schema.schemata ORDER BY 1" ;;
    esac
done
echo end
