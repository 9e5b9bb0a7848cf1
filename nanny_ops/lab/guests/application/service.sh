# shellcheck shell=sh disable=SC2154
# Start or stop the application, with or without systemd. Argument: start or stop. "name" and "port" are set before.
root=${NANNY_ROOT:-}
pid_file=$root/run/$name.pid
if [ -d "$root/run/systemd/system" ]; then
    [ "$1" != start ] || systemctl enable --quiet "$name"
    exec systemctl "$1" "$name"
fi
if command -v simulated-server >/dev/null; then
    [ ! -e "$root/opt/$name/fault" ] || set -- stop
    simulated-server "$1" "$name" "$port" "opt/$name/data/notes"
elif [ -n "$root" ]; then # in any other simulated guest it is only an entry in /proc, whose ID is its port
    rm -rf "${root:?}/proc/$port" "$pid_file"
    if [ "$1" = start ] && [ ! -e "$root/opt/$name/fault" ]; then
        cp -r "$root/proc/1" "$root/proc/$port"
        sed -i "s/^1 (init)/$port ($name)/; s/^init\$/$name/" "$root/proc/$port/stat" "$root/proc/$port/comm"
        echo "$port" >"$pid_file"
    fi
elif [ "$1" = start ]; then
    setsid perl "/opt/$name/server.pl" "/opt/$name" "$port" </dev/null >>"/var/log/$name.log" 2>&1 &
    echo $! >"$pid_file"
elif [ -f "$pid_file" ]; then
    kill "$(cat "$pid_file")" 2>/dev/null
    rm "$pid_file"
    sleep 0.5
fi
