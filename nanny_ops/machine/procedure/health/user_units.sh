# shellcheck shell=sh disable=SC2086,SC2046,SC2154,SC2012
# The services of lingering users, for units.sh. Follows init/managers.sh. Beside the rows of units, it prints:
#
#   lingers      MANAGER   such as user@1000.service
#   user_unread  MANAGER   it runs, and has not answered
#   user_many    MANAGER   some of its services are left out

# Without names, it leaves out all that ends by itself: jobs, transient and activated units, and the parts of a desktop.
services_of_user() { # UID, names
    ask_user "$1" show --all -p "$wanted,Transient,BusName,PartOf,FragmentPath" -- ${2:-"*.service"} |
        tr -c '\n -~' '?' | awk -v wanted=$wanted -v uid="$1" -v every="$every" '
        function lasts() {
            if (has["LoadState"] != "loaded" || has["Type"] == "oneshot" || has["Transient"] == "yes" || has["TriggeredBy"] != "") return 0
            if ((has["PartOf"] " " has["WantedBy"]) ~ /session[^ ]*\.target/) return 0
            return has["WantedBy"] ~ /default\.target/ || has["BusName"] == "" && has["FragmentPath"] !~ /^(\/usr)?\/lib\//
        }
        BEGIN { manager = "user@" uid ".service"; count = split(wanted, keys, ",") }
        $0 == "answered" { answered = 1; next }
        $0 != "" { key = $0; sub(/=.*/, "", key); has[key] = substr($0, length(key) + 2, 100); next }
        has["Id"] ~ /^[A-Za-z0-9:_.@\\-]+\.service$/ && (every == "" || lasts()) && ++found <= 40 {
            if (has["NRestarts"] > 0 && !asked++) {
                ask = "timeout 3 journalctl -q -o cat -n 2000 --since -20min MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c _UID=" uid
                while ((ask | getline line) > 0) { sub(/: .*/, "", line); failures[line]++ }
            }
            rows = rows "unit\t" manager "/" has["Id"]
            for (i = 2; i <= count; i++) rows = rows "\t" has[keys[i]]
            rows = rows "\t" failures[has["Id"]] "\n"
        }
        { split("", has) }
        END { if (answered) printf "%s", rows; else print "user_unread\t" manager; if (found > 40) print "user_many\t" manager }'
}

# A first look finds the services, and later ones ask only for those.
user_units() ( # their names
    set -f
    users=$(ls "${NANNY_ROOT:-}/var/lib/systemd/linger" 2>/dev/null | head -n 200)
    [ -n "$users$*" ] || exit 0
    uids='' deadline=$(($(date +%s) + 15))
    [ -z "$users" ] || uids=$(timeout 5 getent passwd -- $users | cut -d : -f 3)
    for uid in $uids; do printf 'lingers\tuser@%s.service\n' "$uid"; done
    [ -n "$every" ] || uids=$(for name; do uid_of "$name"; done | sort -u)
    for uid in $uids; do
        if [ "$(date +%s)" -ge $deadline ]; then
            printf 'user_unread\tuser@%s.service\n' "$uid"
        elif timeout 5 systemctl -q is-active "user@$uid.service"; then
            services_of_user "$uid" "$(printf '%s\n' "$@" | sed -n "s|^user@$uid\.service/||p")"
        fi
    done | awk -v every="$every" '
        # Later looks have more room, since a row can grow.
        $1 != "unit" || (size += length($0)) < (every == "" ? 40000 : 20000) { print; next }
        { sub(/\/.*/, "", $2); if (!seen[$2]++) print "user_many\t" $2 }'
)
