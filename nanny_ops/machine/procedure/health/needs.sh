# shellcheck shell=sh disable=SC2034,SC2086,SC2154
# List what runs or waits for a socket, a timer or cron, in the variables "services" and "jobs". It is put before the
# scripts that test these. After the argument --also follow services that are listed although they have stopped.
export LC_ALL=C
cd / || exit
option=${1:-} also=''
[ "$option" != --also ] || { shift; also=$*; }
tell() { # unit, kind of check, problem
    [ -z "$3" ] || set -- "$1" "$2" "$(printf '%s' "$3" | tr '\t\n' '  ' | cut -c 1-600)"
    printf 'check\t%s\t%s\t%s\n' "$@"
}
is_of_root() { [ -n "$(find -L "$1" -prune -user root ! -perm -002 ! -perm -020)" ]; }
name_job() { # sets "name" and "program" for the "program" and "script" of a line of "jobs"
    name=cron:$script
    [ "$script" != - ] || name=cron:$program
    case $program in /* | '') ;; *) found=$(command -v "$program") && program=$found || program=/usr/bin/$program ;; esac
}
# A line is a service, its state, and what it needs: program, script, environment file, folder and user.
if [ -d /run/systemd/system ]; then
    wanted=Id,LoadState,SubState,ExecStart,EnvironmentFiles,WorkingDirectory,User,DynamicUser
    shown=$(timeout 20 systemctl show --state=running -p $wanted '*.service') || exit
    called=$(timeout 20 systemctl show --state=active -p Triggers '*.timer' '*.socket' '*.path') || exit
    called=$(printf '%s\n' "$called" | sed -n 's/^Triggers=\([A-Za-z0-9:_.@-]*[^@]\.service\)$/\1/p' | grep -v '^systemd-' | head -n 60)
    # A socket that starts a service for each connection has only a template, which is read through a made-up instance.
    accepting=$(timeout 20 systemctl show --state=active -p Id,Accept '*.socket') || exit
    called="$called$(printf '%s\n\n' "$accepting" | awk '/^Id=/ { name = substr($0, 4) } $0 == "Accept=yes" { accepts = 1 }
        $0 == "" { if (accepts && name !~ /^systemd-|[^A-Za-z0-9_.-]/ && sub(/socket$/, "", name) && ++count <= 20) printf " %s", substr(name, 1, length(name) - 1) "@0.service"; accepts = 0 }')"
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
    services=$(service_rows | while read -r name state _; do
        case "$state: $also " in running:*) ;; *" $name "*) state=loaded ;; *) continue ;; esac
        needs=$(settings_of "$name" 'command script required_files directory command_user')
        case $? in 0 | 124 | 143) ;; *) state=damaged ;; esac
        # A service with a root of its own has its files there.
        ! grep -qs . "/run/openrc/options/$name/chroot" || needs=''
        [ ! -L "/run/openrc/started/$name" ] || [ -x "/etc/init.d/$name" ] || state='not-found'
        echo "$name $state ${needs:-- - - - -}"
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
