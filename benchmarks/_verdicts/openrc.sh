# shellcheck shell=bash
# What the scenarios of the set "openrc" use beside guest.sh. As with apk, a package restarts nothing unless it says so.

# init_script NAME LINE...: a service of the package that runs the program NAME.
init_script() { printf '%s\n' '#!/sbin/openrc-run' "command=/usr/bin/$1" 'depend() { use logger; }' "${@:2}" | file "/etc/init.d/$1" 755; }
supervised() { init_script "$1" supervisor=supervise-daemon respawn_delay=2 "error_logger='busybox logger -t $1'" "${@:2}"; }
backgrounded() { init_script "$1" command_background=yes "pidfile=/run/$1.pid" "error_logger='busybox logger -t $1'" "${@:2}"; }
restart_on_upgrade() { script postinst "rc-service --ifstarted $1 restart </dev/null >/dev/null 2>&1 || true"; }
own_service() { printf '%s\n' '#!/sbin/openrc-run' "${@:2}" | write "/etc/init.d/$1" 755; }
restart() { rc-service "$1" restart >/dev/null 2>&1 || true; }
start() { local name; for name; do rc-update add "$name" default; restart "$name"; done; }
start_nginx() { own_service nginx command=/usr/sbin/nginx pidfile=/run/nginx.pid; start nginx; }
start_redis() { own_service redis supervisor=supervise-daemon command=/usr/bin/redis-server command_user=redis directory=/var/lib/redis; start redis; }
# offer_program NAME PATH: an update that replaces one of Debian's programs with a copy.
offer_program() { package "$1" 1.0; install_now; package "$1" 1.1; script postinst "cp -p $2 $2.new" "mv $2.new $2"; offer; }
booted() { [ "$(rc-status --runlevel)" = default ] && [ ! -e /run/openrc/rc.starting ]; }
