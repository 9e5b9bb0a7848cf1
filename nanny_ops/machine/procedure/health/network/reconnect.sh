# shellcheck shell=sh
# Restart the services of a client, and print the name of each that was tried.
# Arguments: units, containers and init scripts, as a look names them.
export HOME=/root PATH="$PATH:/sbin:/usr/sbin:/snap/bin" DOCKER_HOST=unix:///var/run/docker.sock
for name; do
    # The admin may have told needrestart to leave it.
    if grep -hs '^[^#]*=>\{0,1\} *0' /etc/needrestart/conf.d/*.conf | grep -qF -- "${name%.service}"; then continue; fi
    case $name in
        container:*) docker restart -- "${name#*:}" ;;
        *.service) systemctl reset-failed -- "$name"; systemctl restart --no-block -- "$name" ;;
        *) [ -x "/etc/init.d/$name" ] || continue; start_services "$name" ;;
    esac >/dev/null 2>&1 </dev/null
    printf '%s\n' "$name"
done
