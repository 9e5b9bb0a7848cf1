# shellcheck shell=sh
# Which service has which test of its configuration. The script that follows defines what is done with a test, by two
# functions that take the unit and the command: "tried", and "tried_on_copy" for a test that writes files or is not known
# to be harmless beside its running server.
#
# Print why a server would not start although its test, whose errors are on stdin, has ended with 0. From 5.2 on, the
# test of PowerDNS Recursor still reads settings in the old style, but the server does so only with an option.
hidden_refusal() {
    awk '/PowerDNS Recursor (5\.([2-9]|[1-9][0-9])|[6-9]\.)/ { is_new = 1 } /failing back to old-style/ { is_old = 1 }
        END { exit !(is_new && is_old) }' || return 0
    grep -q -s -E '^ExecStart=.*--enable-old-settings' /etc/systemd/system/pdns-recursor.service /etc/systemd/system/pdns-recursor.service.d/*.conf ||
        echo 'Error: /etc/powerdns/recursor.conf is not valid YAML, and PowerDNS Recursor no longer starts with old-style settings.'
}
test_configuration() { # unit, its program if that is known
    case ${1%.service} in
        nginx) tried "$1" nginx -t -q ;;
        apache2) tried "$1" apache2ctl -t ;;
        httpd) tried "$1" httpd -t ;;
        lighttpd) tried "$1" lighttpd -t -f /etc/lighttpd/lighttpd.conf ;;
        ssh | sshd) tried "$1" sshd -t ;;
        php*-fpm*) case ${2:-} in /usr/*/php-fpm*) tried "$1" "$2" -t ;; esac ;;
        haproxy) tried "$1" haproxy -c -f /etc/haproxy/haproxy.cfg ;; # with -q it would not say what is wrong
        named | bind9) tried "$1" named-checkconf ;;
        unbound) tried "$1" unbound-checkconf ;;
        dovecot) tried "$1" doveconf -n ;;
        smbd | smb) tried "$1" testparm -s ;;
        postgresql@*-*)
            cluster=${1%.service} cluster=${cluster#*@}
            tried "$1" runuser -u postgres -- "/usr/lib/postgresql/${cluster%%-*}/bin/postgres" \
                -D "/etc/postgresql/${cluster%%-*}/${cluster#*-}" -C port ;;
        pdns-recursor) tried "$1" pdns_recursor --config=check ;;
        caddy) tried_on_copy "$1" caddy validate --config /etc/caddy/Caddyfile ;;
        chrony) tried_on_copy "$1" chronyd -p ;;
        dnsmasq) tried_on_copy "$1" dnsmasq --test -7 /etc/dnsmasq.d,.dpkg-dist,.dpkg-old,.dpkg-new ;;
        exim4) tried_on_copy "$1" update-exim4.conf; tried_on_copy "$1" exim4 -bV ;;
        fail2ban) tried_on_copy "$1" fail2ban-client -t ;;
        freeradius) tried_on_copy "$1" freeradius -C -l stdout ;;
        isc-dhcp-server) tried_on_copy "$1" dhcpd -t ;;
        kea-dhcp[46]-server) tried_on_copy "$1" "${1%-server*}" -t "/etc/kea/${1%-server*}.conf" ;;
        monit) tried_on_copy "$1" monit -t ;;
        nsd) tried_on_copy "$1" nsd-checkconf /etc/nsd/nsd.conf ;;
        postfix) tried_on_copy "$1" postfix check ;;
        rsyslog) tried_on_copy "$1" rsyslogd -N 1 ;;
        slapd) tried_on_copy "$1" slaptest -u ;;
    esac
}
