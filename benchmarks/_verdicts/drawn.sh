# shellcheck shell=bash disable=SC2154
# What the set "drawn" uses beside guest.sh and servers.sh. A scenario sets UPDATE to the packages of one source, the guilty one
# first. It defines serve, works, visit (one use by a client) and harm, which changes the unpacked package in $tree.
visit() { :; }

setup() {
    local name version
    echo "$address app.example.test" >>/etc/hosts
    start cron logrotate.timer
    serve
    mkdir -p $REPOSITORY $TREES
    for name in $UPDATE; do
        version=$(dpkg-query --show --showformat '${Version}' "$name")
        tree=$TREES/$name
        rm -rf "$tree"
        dpkg-deb --raw-extract "$DEBS/${name}_${version/:/%3a}"_*.deb "$tree"
        sed -i -e 's/^Version: .*/&+lab1/' -e "s/(= $version)/(= $version+lab1)/g" "$tree/DEBIAN/control"
        if [ "$name" = "${UPDATE%% *}" ]; then
            harm
            rm -f "$tree/DEBIAN/md5sums"
        fi
        offer_rebuilt
    done
}
updates_that_need() { tr ' ' '\n' <<<"$UPDATE"; }

# clients DAY: five to eight visits, and a scanner if the scenario sets WEB.
clients() {
    local turn
    for turn in $(seq $((5 + $1 * 3 % 4))); do
        if visit "$1-$turn" >/dev/null 2>&1; then echo "visit $turn: served"; else echo "visit $turn: failed"; fi
    done
    if [ -n "${WEB:-}" ]; then ask "$WEB/"{favicon.ico,"$(word).php",.htaccess} >/dev/null || true; fi
}
