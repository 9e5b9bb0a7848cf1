# shellcheck shell=bash disable=SC2154
# Debian's server packages as they are installed, for the sets "sweep" and "pending".

# Start the services of $packages, and leave the packages that have their programs in $named.
start_packages() {
    local name units=()
    named=()
    for name in $packages; do
        case $name in
            php-fpm) named+=("$(installed | grep -Eo '^php[0-9.]+-fpm')") ;;
            postgresql) named+=(postgresql-common "$(installed | grep -Eo '^postgresql-[0-9]+')") ;;
            dovecot-imapd) named+=(dovecot-core) ;;
        esac
        named+=("$name")
        configure "$name"
    done
    # shellcheck disable=SC2046
    mapfile -t units < <(units_of $(family "${named[@]}") $(recommended_by "${named[@]}"))
    systemctl enable "${units[@]}"
    systemctl start "${units[@]}" || true
}
note_serving() {
    sleep 10
    serving >$STATE/serving
    cat $STATE/serving
    systemctl --failed --no-legend
}
# What a package needs before it starts at all.
configure() {
    case $1 in
        chrony) configure_chrony ;;
        fail2ban) serve_fail2ban ;;
        isc-dhcp-server)
            echo "subnet ${address%.*}.0 netmask 255.255.255.0 { }" >>/etc/dhcp/dhcpd.conf
            echo INTERFACESv4=eth0 >/etc/default/isc-dhcp-server ;;
        rabbitmq-server) calm_erlang ;;
        rsync) printf '%s\n' '[share]' 'path = /usr/share/common-licenses' >/etc/rsyncd.conf; start rsync ;;
        sasl2-bin) echo START=yes >>/etc/default/saslauthd; start_script saslauthd ;;
        sysstat) # or else its update disables its timers
            echo 'sysstat sysstat/enable boolean true' | debconf-set-selections
            sed -i 's/^ENABLED=.*/ENABLED="true"/' /etc/default/sysstat ;;
        stunnel4)
            certificate /etc/ssl/tunnel $NAME
            printf '%s\n' 'pid = /run/stunnel4.pid' '[ldaps]' 'accept = 636' 'connect = 389' 'cert = /etc/ssl/tunnel.crt' \
                'key = /etc/ssl/tunnel.key' >/etc/stunnel/ldap.conf ;;
    esac
}
recommended_by() {
    dpkg-query --show --showformat '${Recommends}\n' "$@" | tr ',' '\n' | awk '{ print $1 }' | grep -xFf <(installed | cut -d ' ' -f 1) || true
}
# The units that these packages had enabled, except systemd's own, and their init scripts that have no unit.
units_of() {
    local path
    dpkg --listfiles "$@" | sed -n 's|.*/systemd/system/||p' | sort -u | grep -xFf $DEBS/enabled | grep -v '^systemd-' || true
    for path in $(dpkg --listfiles "$@" | grep '^/etc/init.d/[^.]*$'); do
        if [ ! -e "/lib/systemd/system/${path##*/}.service" ]; then echo "${path##*/}.service"; fi
    done
}
# The enabled services that run, and the TCP ports that are not drawn by chance.
serving() {
    local unit
    for unit in $(systemctl list-units --type service --state running --plain --no-legend | cut -d ' ' -f 1); do
        if [[ $(systemctl is-enabled "$unit") =~ ^(enabled|generated) ]]; then echo "$unit"; fi
    done | grep -v -e getty -e '^cups' -e '^anacron'
    ss -Hltn | awk '{ sub(/.*:/, "", $4) } $4 + 0 < 32768 && $4 != 631 { print "tcp/" $4 }' | sort -u
}
works() { ! grep -vxFf <(serving) $STATE/serving; }
