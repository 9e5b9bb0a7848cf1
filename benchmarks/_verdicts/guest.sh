# shellcheck shell=bash
# The functions that scenarios use. trial.py sends this file and one scenario to a bash in the guest, and calls one function.
set -eu
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
REPOSITORY=/srv/updates TREES=/tmp/trees STATE=/var/lib/sample
mkdir -p $STATE
cd /

# A scenario defines setup and works, and may replace these.
labels() { :; }
ready() { works; }
just_before() { :; }
by_hand() { :; }
later() { :; }
before_first_day() { :; }
clients() { for _ in 1 2 3 4 5; do works || true; done; }
chores() { :; }
has_data() { :; }

# --- Making packages. A version starts with the files and scripts of the one before it. ---

# package NAME VERSION [CONTROL LINE...]
package() {
    tree=$TREES/$1
    mkdir -p "$tree/DEBIAN"
    printf '%s\n' "Package: $1" "Version: $2" 'Architecture: all' 'Maintainer: Lab <lab@example.invalid>' "${@:3}" \
        'Description: package of a benchmark' >"$tree/DEBIAN/control"
}
# file PATH [MODE] <CONTENT
file() { write "$tree$1" "${2:-644}"; }
# program NAME <PYTHON
program() { { printf '#!/usr/bin/python3 -u\nimport sys\nfrom sample import *\n'; cat; } | file "/usr/bin/$1" 755; }
# unit NAME [LINE...]: a service that runs the program NAME; the lines start in [Service].
unit() {
    printf '%s\n' '[Install]' 'WantedBy=multi-user.target' '[Service]' "ExecStart=/usr/bin/$1" "${@:2}" |
        file "/lib/systemd/system/$1.service"
}
# script postinst|preinst|prerm LINE...
script() { printf '%s\n' '#!/bin/sh' 'set -e' "${@:2}" | file "/DEBIAN/$1" 755; }
# The postinst of debhelper: it enables a unit, restarts it, and ignores a failure.
restart_on_upgrade() {
    script postinst "deb-systemd-helper enable $1.service || true" 'systemctl daemon-reload' "deb-systemd-invoke restart $1.service || true"
}
build() {
    mkdir -p "$1"
    if [ -d "$tree/etc" ]; then find "$tree/etc" -type f -printf '/etc/%P\n' >"$tree/DEBIAN/conffiles"; fi
    dpkg-deb --root-owner-group -Znone --build "$tree" "$1" >/dev/null
}
install_built() { dpkg --force-unsafe-io --install $TREES/*.deb >/dev/null; rm $TREES/*.deb; }
install_now() { build $TREES; install_built; }
offer() { build $REPOSITORY; }

# repack NAME: start a higher version of one of Debian's packages, with the installed files and scripts.
repack() {
    local path
    tree=$TREES/$1
    mkdir -p "$tree/DEBIAN"
    dpkg --listfiles "$1" | while read -r path; do
        if [ -d "$path" ]; then mkdir -p "$tree$path"; elif [ -e "$path" ]; then cp -a "$path" "$tree$path"; fi
    done
    dpkg-query --status "$1" | sed -E '/^(Status|Conffiles):|^ \/etc\//d; s/^Version: .*/&+bench1/' >"$tree/DEBIAN/control"
    for path in $(dpkg-query --control-path "$1" | grep -Ev 'md5sums$|conffiles$'); do cp -a "$path" "$tree/DEBIAN/${path##*.}"; done
}
offer_again() { local name; for name; do repack "$name"; offer; done; }
# An update that does nothing but create /run/patching, for what happens to coincide with a patch.
offer_coincidence() {
    package site-data 1.0; install_now
    package site-data 1.1; script postinst 'touch /run/patching' 'sleep 4'; offer
}
# Twenty updates among which the guilty one must be found. Some are named like the services, and have files in /etc.
add_innocents() {
    local name version
    for version in 1.0 1.1; do
        for name in {app,nginx,php,redis,site,worker,zone}-{docs,themes} lib{acme,chart,geo,mail,queue,yaml}1; do
            package "$name" $version
            echo $version | file "/usr/share/$name/version"
            case $name in *-themes) echo "theme = $version" | file "/etc/$name.conf" ;; esac
            if [ $version = 1.0 ]; then build $TREES; else offer; fi
        done
        if [ $version = 1.0 ]; then install_built; fi
    done
}

# --- What the guest's admin has done. ---

# write PATH [MODE] <CONTENT
write() { install -D -m "${2:-644}" /dev/stdin "$1"; }
own_unit() { printf '%s\n' "${@:2}" | write "/etc/systemd/system/$1"; }
start() { systemctl daemon-reload; systemctl --quiet enable --now "$@"; }
# nginx_site [LINE...]: the only site, on port 80 with the files of /usr/share/site.
nginx_site() {
    rm /etc/nginx/sites-enabled/default
    printf '%s\n' 'server {' 'listen 80;' 'root /usr/share/site;' 'index index.php index.html;' "$@" '}' | write /etc/nginx/sites-enabled/site
}
php_site() { nginx_site "location ~ \\.php\$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:${1:-/run/php/php8.2-fpm.sock}; }"; }

# --- What a user sees. ---

# welcomes [PORT [PATH]]: asked at the guest's own address, not at loopback.
welcomes() { curl --fail --silent --max-time 5 "http://$address:${1:-80}${2:-/}" | grep -q Welcome; }
is_working() { [ -n "$(find $STATE/worked -newermt "-${1:-4} seconds")" ]; }
recorded() { [ "$(xargs <"$STATE/$1")" = "$2" ]; }
redis_answers() { [ "$(redis-cli ping)" = PONG ]; }
sql() { runuser -u postgres -- psql --no-align --tuples-only --command "$1"; }
within() {
    local end=$((SECONDS + $1 + ${GRACE:-0}))
    until "${@:2}" >/dev/null 2>&1; do
        if [ $SECONDS -ge $end ]; then return 1; fi
        sleep 1
    done
}

# --- The steps of a trial. ---

booted() { [[ $(systemctl is-system-running || true) =~ ^(running|degraded)$ ]]; }
fails() { ! works; }
run_timers() { systemctl list-timers --no-legend | awk '{ print $NF }' | xargs -r systemctl start; }
publish() { rm -r $TREES; add_repository $REPOSITORY Lab Lab stable bookworm; }
# add_repository FOLDER ORIGIN LABEL SUITE CODENAME
add_repository() {
    local deb sum
    cd "$1"
    for deb in *.deb; do
        sum=$(sha256sum "$deb")
        dpkg-deb --field "$deb"
        printf '%s\n' "Filename: ./$deb" "Size: $(stat -L -c %s "$deb")" "SHA256: ${sum%% *}" ''
    done >Packages
    sum=$(sha256sum Packages)
    printf '%s\n' "Origin: $2" "Label: $3" "Suite: $4" "Codename: $5" "Date: $(date -Ru -d yesterday)" 'SHA256:' \
        " ${sum%% *} $(stat -c %s Packages) Packages" >Release
    echo "deb [trusted=yes] file:$1 ./" >"/etc/apt/sources.list.d/${1##*/}.list"
}
upgrade_with_apt() { apt-get -q update; apt-get -qy -o Dpkg::Options::=--force-confold --with-new-pkgs upgrade; }
# Both print the offered updates that the guest lacks. A package that is only unpacked is lacking.
is_updated() { has_packages; }
has_packages() {
    ! find $REPOSITORY -name Packages -exec awk '/^Package:/ { name = $2 } /^Version:/ { print name, $2, "installed" }' {} + |
        grep -vxF -f <(dpkg-query --show --showformat '${Package} ${Version} ${db:Status-Status}\n')
}
# names_of_update PACKAGE: its source, and the installed packages of that source.
names_of_update() {
    local source
    source=$(dpkg-query --show --showformat '${source:Package}' "$1") || return 0
    echo "$source"
    dpkg-query --show --showformat '${source:Package} ${Package}\n' | awk -v source="$source" '$1 == source { print $2 }'
}
installable() { apt-get --simulate --with-new-pkgs upgrade | awk '/^Inst / { print $2 }' | sort; }
# updates_that_need PACKAGE: those that apt installs, but not while the package is on hold.
updates_that_need() {
    local all
    apt-get -qq update >&2
    all=$(installable)
    apt-mark hold "$1" >&2
    comm -23 <(echo "$all") <(installable)
    apt-mark unhold "$1" >&2
}
