# shellcheck shell=bash disable=SC2154
# What the sets "drawn", "everyday" and "pending" share: a guest as from a template of Proxmox, security updates, and clients.
SECURITY=$REPOSITORY/security
visit() { :; }

start_template() {
    echo "$address app.example.test" >>/etc/hosts
    postconf -e inet_interfaces=loopback-only
    start cron postfix logrotate.timer
}
ready() { systemctl --quiet is-active cron && postfix status && works; }
# shellcheck disable=SC2086
offer_libraries() { offer_updates $libraries; }

# Debian's packages come as its security updates. Those that the lab has made up come from a vendor.
publish() {
    local deb codename
    codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    rm -r $TREES
    mkdir "$SECURITY"
    for deb in "$REPOSITORY"/*.deb; do
        if [[ $(dpkg-deb --field "$deb" Maintainer) != 'Lab '* ]]; then mv "$deb" "$SECURITY"; fi
    done
    add_repository "$SECURITY" Debian Debian-Security stable-security "$codename-security"
    if compgen -G "$REPOSITORY/*.deb" >/dev/null; then add_repository $REPOSITORY Lab Lab stable "$codename"; fi
}

# clients DAY: five to eight visits, and a scanner if the scenario sets WEB.
clients() {
    local turn
    for turn in $(seq $((5 + $1 * 3 % 4))); do
        if visit "$1-$turn" >/dev/null 2>&1; then echo "visit $turn: served"; else echo "visit $turn: failed"; fi
    done
    if [ -n "${WEB:-}" ]; then ask "$WEB/"{favicon.ico,"$(word).php",.htaccess} >/dev/null || true; fi
}
