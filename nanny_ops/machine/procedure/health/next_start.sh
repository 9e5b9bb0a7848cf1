# shellcheck shell=sh disable=SC2020,SC2086
# Print whether the running services could start again, and whether those would start that wait for a socket, a timer
# or cron; then which sites the web servers have, and the sizes of the logs.
# It starts no service and no job. A configuration is tested only beside its running server, since a test creates
# missing logs as root. With the argument --no-tests none is tested. --also is followed by services that ran a moment
# ago, and are tested as if they still did. Follows config_tests.sh.
export LC_ALL=C KEA_LOCKFILE_DIR=none
cd / || exit
option=${1:-} also=''
[ "$option" != --also ] || { shift; also=$*; }
tell() { # unit, kind of check, problem
    [ -z "$3" ] || set -- "$1" "$2" "$(printf '%s' "$3" | tr '\t\n' '  ' | cut -c 1-600)"
    printf 'check\t%s\t%s\t%s\n' "$@"
}
tried() { # unit, command
    unit=$1
    shift
    if [ "$option" = --no-tests ] || ! command -v "$1" >/dev/null; then return 0; fi
    said=$(timeout 10 "$@" 2>&1 >/dev/null </dev/null)
    case $? in
        0) tell "$unit" config_test '' ;;
        124 | 143) ;;
        *) # Few write their errors to stdout, where others print their whole configuration.
            [ -n "$said" ] || said=$(timeout 10 "$@" 2>/dev/null </dev/null | tail -n 3)
            [ "$1" != runuser ] || shift 4
            tell "$unit" config_test "$*: ${said:-it failed}" ;;
    esac
}
# Kea's test writes nothing as its server's user, and without the lock file of its log.
tried_on_copy() { # unit, command
    case $1:$user in kea-*:[!-]*) unit=$1 && shift && tried "$unit" runuser -u "$user" -- "$@" ;; esac
}
# Only a program of root is given to ldd, which is not safe with the files of others.
loads() { # unit, program
    problem='' first=''
    [ ! -x "$2" ] || IFS= read -r first <"$2"
    case $first in
        '#!'*)
            set -f
            set -- "$1" "$2" ${first#??}
            set +f
            interpreter=${3:-}
            case $interpreter in */env) case ${4:-} in -* | *=*) ;; *) interpreter=${4:-env} ;; esac ;; esac
            command -v "$interpreter" >/dev/null || problem="its interpreter $interpreter is missing" ;;
        *)
            if [ ! -x "$2" ]; then
                problem="its program is missing"
            elif [ -n "$(find -L "$2" -prune -user root ! -perm -002 ! -perm -020)" ]; then
                problem=$(timeout 5 ldd "$2" 2>&1 | grep -m 1 'not found')
            fi ;;
    esac
    tell "$1" program "${problem:+$2: $problem}"
}
exists() { # unit, kind of check, path; "-" is none
    if [ "$3" = - ]; then :; elif [ -e "$3" ]; then tell "$1" "$2" ''; else tell "$1" "$2" "$3 is missing"; fi
}
# A line is a service, its state, and what it needs: program, script, environment file, folder and user.
if [ -d /run/systemd/system ]; then
    wanted=Id,LoadState,SubState,ExecStart,EnvironmentFiles,WorkingDirectory,User,DynamicUser
    shown=$(timeout 20 systemctl show --state=running -p $wanted '*.service') || exit
    called=$(timeout 20 systemctl show --state=active -p Triggers '*.timer' '*.socket' '*.path') || exit
    called=$(printf '%s\n' "$called" | sed -n 's/^Triggers=\([A-Za-z0-9:_.@-]*[^@]\.service\)$/\1/p' | grep -v '^systemd-' | head -n 60)
    [ -z "$called$also" ] || called=$(timeout 20 systemctl show -p $wanted -- $called $also) || exit
    services=$(printf '%s\n\n%s\n\n' "$shown" "$called" | awk '
        function given(key) { return key in has && has[key] != "" ? has[key] : "-" }
        /^ExecStart=/ && !("program" in has) {
            has["program"] = substr($2, 6)
            if ($5 ~ /^\/(usr|opt|srv|var\/www)\/[^$%]*$/) has["script"] = $5
        }
        /^EnvironmentFiles=\/[^ *]* \(ignore_errors=no\)/ { has["file"] = substr($1, 18) }
        /^(Id|LoadState|SubState|User|DynamicUser)=[^ ]*$|^WorkingDirectory=\/[^ ]*$/ { split($0, part, "="); has[part[1]] = part[2] }
        $0 == "" {
            name = given("Id")
            if (given("DynamicUser") == "yes") has["User"] = has["WorkingDirectory"] = ""
            state = given("SubState") == "running" ? "running" : given("LoadState")
            if (name !~ /^(-$|systemd-|pve-container)/ && !seen[name]++)
                print name, state, given("program"), given("script"), given("file"), given("WorkingDirectory"), given("User")
            split("", has)
        }') || exit
else
    services=$(for file in /run/*.pid /run/*/*.pid; do
        [ ! -d "/proc/$(head -c 10 "$file" | tr -cd 0-9)/fd" ] || echo "$(basename "$file" .pid) running - - - - -"
    done)
fi
# The jobs of cron; a line that first tests for its program is meant to outlive its package.
jobs=$({
    grep -hs '' /etc/crontab /etc/cron.d/* | awk '$1 ~ /^[0-9*@]/ { $($1 ~ /^@/ ? 2 : 6) = ""; print }'
    grep -hs '' /var/spool/cron/crontabs/* /var/spool/cron/* /etc/crontabs/*
    for file in /etc/cron.hourly/* /etc/cron.daily/* /etc/cron.weekly/* /etc/cron.monthly/*; do [ ! -x "$file" ] || echo "@daily $file"; done
} | awk '$1 ~ /^[0-9*@]/ {
    at = $1 ~ /^@/ ? 2 : 6
    if ($at == "cd" && $(at + 2) == "&&") at += 3
    script = $(at + 1) ~ /^\/(usr|opt|srv|var\/www)\/[A-Za-z0-9_.\/+-]*$/ ? $(at + 1) : "-"
    if ($at ~ /^[A-Za-z0-9_.\/+-]+$/ && $at !~ /^(test|command|if|which)$|^\.|\/test$/ && !seen[$at, script]++ && ++count <= 60) print $at, script
}') || exit
while read -r program script; do
    name=cron:$script
    [ "$script" != - ] || name=cron:$program
    case $program in /* | '') ;; *) found=$(command -v "$program") && program=$found || program=/usr/bin/$program ;; esac
    case $program in /*) loads "$name" "$program"; exists "$name" script "$script" ;; esac
done <<END
$jobs
END
web=''
while read -r name state program script file folder user; do
    case $state in
        '') continue ;;
        running | loaded) tell "$name" unit '' ;;
        *) tell "$name" unit "its unit is $state" ;;
    esac
    case $program in /*) loads "$name" "$program" ;; esac
    exists "$name" script "$script"
    exists "$name" file "$file"
    case $folder in /run/*) ;; *) exists "$name" folder "$folder" ;; esac
    case $user in
        - | [0-9]*) ;;
        *) if id -u -- "$user" >/dev/null; then tell "$name" user ''; else tell "$name" user "its user $user is missing"; fi ;;
    esac
    case "$state: $also " in running:* | loaded:*" $name "*) ;; *) continue ;; esac
    test_configuration "$name" "$program"
    case ${name%.service} in
        nginx) web="$web /etc/nginx/nginx.conf /etc/nginx/sites-enabled /etc/nginx/conf.d /etc/nginx/http.d" ;;
        apache2) web="$web /etc/apache2/sites-enabled" ;;
        httpd) web="$web /etc/httpd/conf.d" ;;
        caddy) web="$web /etc/caddy/Caddyfile" ;;
    esac
done <<END
$services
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
    tr '\n' '\0' | xargs -0 -r stat -c 'log	%n	%s'
echo end
