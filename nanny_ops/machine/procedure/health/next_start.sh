# shellcheck shell=sh disable=SC2020,SC2086
# Print whether the running services could start again, which sites the web servers have, and the sizes of the logs.
# It starts no service and no job. A configuration is tested only beside its running server, since a test creates
# missing logs as root. With the argument --no-tests none is tested.
export LC_ALL=C
cd / || exit
option=${1:-}
tell() { printf 'check\t%s\t%s\t%s\n' "$1" "$2" "$(printf '%s' "$3" | tr '\t\n' '  ' | cut -c 1-600)"; }
tried() { # unit, command
    unit=$1
    shift
    if [ "$option" = --no-tests ] || ! command -v "$1" >/dev/null; then return 0; fi
    said=$(timeout 10 "$@" 2>&1 >/dev/null </dev/null)
    case $? in
        0) tell "$unit" config_test '' ;;
        124 | 143) ;;
        *) tell "$unit" config_test "$*: ${said:-it failed}" ;;
    esac
}
# Only a program of root is given to ldd, which is not safe with the files of others.
loads() { # unit, program
    problem=''
    if [ ! -x "$2" ]; then
        problem="its program $2 is missing"
    elif [ "$(head -c 2 "$2" | tr -d '\0')" = '#!' ]; then
        interpreter=$(head -n 1 "$2" | sed 's/^#! *//; s/[ \r].*//')
        [ -x "$interpreter" ] || problem="its interpreter $interpreter is missing"
    elif [ -n "$(find -L "$2" -prune -user root ! -perm -002 ! -perm -020)" ]; then
        problem=$(timeout 5 ldd "$2" 2>&1 | grep 'not found' | head -n 1)
    fi
    tell "$1" program "${problem:+$2: $problem}"
}
if [ -d /run/systemd/system ]; then
    shown=$(timeout 20 systemctl show --state=running -p Id,ExecStart,EnvironmentFiles '*.service') || exit
    running=$(printf '%s\n' "$shown" | awk '
        /^ExecStart=/ && program == "" { program = $2; sub(/^path=/, "", program) }
        /^EnvironmentFiles=\/[^ *]* \(ignore_errors=no\)/ { file = substr($1, 18) }
        /^Id=/ { name = substr($0, 4) }
        function flush() { if (name != "" && name !~ /^(systemd-|pve-container)/) print name, program, file; name = program = file = "" }
        $0 == "" { flush() } END { flush() }') || exit
else
    running=$(for file in /run/*.pid /run/*/*.pid; do [ ! -d "/proc/$(head -c 10 "$file" | tr -cd 0-9)/fd" ] || basename "$file" .pid; done)
fi
web=''
while read -r name program file; do
    case $program in /*) loads "$name" "$program" ;; esac
    if [ -z "$file" ]; then :; elif [ -e "$file" ]; then tell "$name" file ''; else tell "$name" file "$file is missing"; fi
    case ${name%.service} in
        nginx) tried "$name" nginx -t -q; web="$web /etc/nginx/nginx.conf /etc/nginx/sites-enabled /etc/nginx/conf.d /etc/nginx/http.d" ;;
        apache2) tried "$name" apache2ctl -t; web="$web /etc/apache2/sites-enabled" ;;
        httpd) tried "$name" httpd -t; web="$web /etc/httpd/conf.d" ;;
        caddy) web="$web /etc/caddy/Caddyfile" ;;
        lighttpd) tried "$name" lighttpd -t -f /etc/lighttpd/lighttpd.conf ;;
        ssh | sshd) tried "$name" sshd -t ;;
        php*-fpm*) case $program in /usr/*/php-fpm*) tried "$name" "$program" -t ;; esac ;;
        haproxy) tried "$name" haproxy -c -q -f /etc/haproxy/haproxy.cfg ;;
        named | bind9) tried "$name" named-checkconf ;;
        unbound) tried "$name" unbound-checkconf ;;
        dovecot) tried "$name" doveconf -n ;;
        smbd | smb) tried "$name" testparm -s ;;
        postgresql@*-*)
            cluster=${name%.service} cluster=${cluster#*@}
            tried "$name" runuser -u postgres -- "/usr/lib/postgresql/${cluster%%-*}/bin/postgres" \
                -D "/etc/postgresql/${cluster%%-*}/${cluster#*-}" -C port ;;
    esac
done <<END
$running
END
[ -z "$web" ] || find -L $web -maxdepth 1 -type f -exec cat {} + | sed 's/#.*//' | tr ';{}' '\n\n\n' | awk '
    $1 == "server_name" || $1 == "ServerName" { if (!seen[$2]++) print "site\t" $2 }
    NF == 1 && $1 ~ /^(stream|mail|rtmp)$/ { print "web\tstreams" }
    NF == 2 && $1 == "upstream" { own[$2] = 1 }
    $1 ~ /^([a-z]+_pass|ProxyPass(Match)?|reverse_proxy|server)$/ && NF > 1 {
        place = $1 ~ /^Proxy/ ? $3 : $1 == "reverse_proxy" ? $NF : $2
        sub(/^[a-z]+:\/\//, "", place); sub(/\/.*/, "", place)
        if (place !~ /^(unix:|localhost|127\.|\[::1\]|:[0-9]|!?$)/) far[place] = 1
    }
    END { for (place in far) if (!(place in own)) { print "web\tremote"; break } }' || exit
find /var/log -maxdepth 2 -type f \( -name '*.log' -o -name '*_log' -o -name '*.err' \) ! -name '*access*' | head -n 200 |
    while read -r file; do printf 'log\t%s\t%s\n' "$file" "$(stat -c %s "$file")"; done
echo end
