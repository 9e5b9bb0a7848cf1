# shellcheck shell=bash disable=SC2154
# What the guests of the self-hosted sets use beside guest.sh and servers.sh; self_hosted_image.py describes their image.
# A file of guests/ defines install_application, works, and in $usual the packages that both of its updates bring.
DATA=/var/lib/$application

setup() {
    find /opt -mindepth 1 -maxdepth 1 ! -name "$application" -exec rm -r {} +
    useradd --system --home-dir "$DATA" app
    mkdir -p "$DATA"
    install_application
    # shellcheck disable=SC2086
    offer_updates $usual
    offer_harm
}
# A harmful scenario replaces this.
offer_harm() { :; }

# run_application 'COMMAND' [LINE...]: a unit as the instructions of such applications have it.
run_application() {
    chown -R app: "$DATA"
    own_unit "$application.service" '[Unit]' After=network.target '[Install]' WantedBy=multi-user.target '[Service]' \
        User=app "WorkingDirectory=$DATA" "ExecStart=$1" Restart=on-failure RestartSec=5 "${@:2}"
    start "$application"
}
# rebuild_installed NAME [NUMBER]: like rebuild, from the installed version, so that no other package of its family must follow.
rebuild_installed() {
    local deb version
    version=$(dpkg-query --show --showformat '${Version}' "$1")
    for deb in "$DEBS/$1"_*.deb; do
        if [ "$(version_of "$deb")" != "${version%+lab*}" ]; then rm "$deb"; fi
    done
    rebuild "$@"
}
# after_install LINE...: the postinst of the rebuilt package begins with the lines.
after_install() { printf '%s\n' "$@" | sed -i '1r /dev/stdin' "$tree/DEBIAN/postinst"; }

# The wait keeps an application that is still starting from counting as broken. The last try logs the client's error.
await_application() { within 30 works || works || true; }
# No package restarts an application in /opt, so some updates show what they do only at its next start.
next_start() { systemctl restart "$application" || true; await_application; }
later() { await_application; }
