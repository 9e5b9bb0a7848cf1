# shellcheck shell=bash disable=SC2154
# What the guests with Debian's server packages use beside guest.sh; server_image.py describes their images.
export HOME=/root
DEBS=/srv/debian NAME=guest.example.test PASSWORD=sample

# --- Debian's own updates ---

installed() { dpkg-query --show --showformat '${db:Status-Status} ${Package} ${source:Package}\n' | sed -n 's/^installed //p'; }
# family PACKAGE...: the installed packages that are built from the same sources.
family() { installed | awk -v named=" $* " '{ of[$1] = $2 } index(named, " " $1 " ") { is[$2] } END { for (one in of) if (of[one] in is) print one }'; }
version_of() { local version=${1#*_}; version=${version%_*}; echo "${version/\%3a/:}"; }
newest_file() {
    local deb best=''
    for deb in "$DEBS/$1"_*.deb; do
        if [ ! -e "$deb" ]; then continue; fi
        if [ -z "$best" ] || dpkg --compare-versions "$(version_of "$deb")" gt "$(version_of "$best")"; then best=$deb; fi
    done
    echo "$best"
}
# Offer what Debian has published for these packages since their installed versions.
offer_pending() {
    local name version deb
    mkdir -p $REPOSITORY $TREES
    dpkg-query --show --showformat '${Package} ${Version}\n' "$@" | while read -r name version; do
        deb=$(newest_file "$name")
        if [ -n "$deb" ] && dpkg --compare-versions "$(version_of "$deb")" gt "$version"; then
            ln -sf "$deb" "$REPOSITORY/${name}_pending.deb"
        fi
    done
}
# rebuild NAME: unpack Debian's file under a higher version. It provides the one that the rest of its family asks for.
rebuild() {
    local deb control
    deb=$(newest_file "$1") tree=$TREES/$1 control=$TREES/$1/DEBIAN/control
    mkdir -p $REPOSITORY $TREES
    dpkg-deb --raw-extract "$deb" "$tree"
    grep -q '^Provides:' "$control" || sed -i '/^Version:/a Provides:' "$control"
    sed -i "s/^Version: .*/&+lab${2:-1}/; /^Provides:/ { s/:/: $1 (= $(version_of "$deb")),/; s/,\$// }" "$control"
}
offer_rebuilt() {
    rm -f "$REPOSITORY/${tree##*/}"_*.deb
    dpkg-deb -Zzstd -z1 --build "$tree" $REPOSITORY >/dev/null
    rm -r "$tree"
}
# offer_updates PACKAGE...: each gets Debian's update, with its family. If there is none today, it is rebuilt.
offer_updates() {
    local name
    # shellcheck disable=SC2046
    offer_pending $(family "$@")
    for name; do
        if [ ! -e "$REPOSITORY/${name}_pending.deb" ]; then rebuild "$name"; offer_rebuilt; fi
    done
}
# offer_settings NAME LINE...: the next version of a package of settings runs the lines.
offer_settings() {
    package "$1" 1.0; install_now
    package "$1" 1.1; script postinst "${@:2}"; offer
}

# --- Services. serve_X sets one up as an admin would, and X_works uses it as its client would. ---

word() { echo "w$RANDOM$RANDOM$RANDOM"; }
ask() { curl --silent --show-error --max-time 20 "$@"; }
# "enable --now" does not start a service that has only an init script.
start_script() { start "$1"; systemctl start "$1"; }
add_anna() { id anna || { useradd --create-home --shell /bin/bash anna; echo "anna:$PASSWORD" | chpasswd; }; }
# certificate PATH NAME: write PATH.crt and PATH.key.
certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365 -subj "/CN=$2" -addext "subjectAltName=DNS:$2" \
        -out "$1.crt" -keyout "$1.key"
}

serve_smtp() {
    add_anna
    postconf -e myhostname=$NAME mydestination=example.test smtpd_peername_lookup=no
    start postfix
}
send_mail() {
    printf 'Subject: %s\r\n\r\nHello\r\n' "$1" |
        ask --upload-file - --mail-from bert@example.test --mail-rcpt anna@example.test "smtp://$address/client.example.test"
}
smtp_works() { local subject; subject=$(word); send_mail "$subject" && within 20 grep -q "$subject" /var/mail/anna; }

serve_imap() {
    add_anna
    printf '%s\n' 'From bert@example.test Mon Jan  6 10:00:00 2025' 'Subject: Welcome' '' Hello '' | write /var/mail/anna 660
    chown anna:mail /var/mail/anna
    start dovecot
}
imap_works() { ask --user "anna:$PASSWORD" "imap://$address/INBOX;MAILINDEX=1" | grep -q 'Subject: Welcome'; }

serve_ssh() {
    add_anna
    ssh-keygen -q -t ed25519 -N '' -f $STATE/key
    write ~anna/.ssh/authorized_keys <$STATE/key.pub
    start ssh
}
ssh_works() {
    [ "$(timeout 30 ssh -n -i $STATE/key -o BatchMode=yes -o StrictHostKeyChecking=accept-new "anna@$address" id -un)" = anna ]
}

serve_ftp() { add_anna; echo Welcome | write ~anna/note; start vsftpd; }
ftp_works() { ask --user "anna:$PASSWORD" "ftp://$address/note" | grep -q Welcome; }

serve_bind() {
    # shellcheck disable=SC2016
    printf '%s\n' '$TTL 300' '@ SOA ns admin 1 3600 600 86400 300' '@ NS ns' "ns A $address" 'www A 192.0.2.80' |
        write /etc/bind/db.example.test
    echo 'zone "example.test" { type primary; file "/etc/bind/db.example.test"; };' >>/etc/bind/named.conf.local
    echo 'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };' >/etc/bind/named.conf.options
    start named
}
serve_unbound() {
    printf '%s\n' server: 'interface: 0.0.0.0' "access-control: $address/24 allow" 'local-data: "www.example.test. A 192.0.2.80"' |
        write /etc/unbound/unbound.conf.d/lan.conf
    start unbound
}
dns_works() { [ "$(dig +short +tries=1 "@$address" www.example.test)" = 192.0.2.80 ]; }

# A container may not set the clock, so chrony only serves it.
configure_chrony() {
    own_unit chrony.service.d/container.conf '[Unit]' ConditionCapability=
    echo 'DAEMON_OPTS=-x' >/etc/default/chrony
    printf '%s\n' allow 'local stratum 9' >/etc/chrony/conf.d/lan.conf
}

serve_mariadb() {
    start mariadb.socket mariadb
    mariadb --execute "CREATE DATABASE shop; CREATE TABLE shop.notes (note text);
        GRANT ALL ON shop.* TO shop@localhost IDENTIFIED BY '$PASSWORD'"
}
mariadb_works() {
    local note; note=$(word)
    MYSQL_PWD=$PASSWORD timeout 20 mariadb --host 127.0.0.1 --user shop shop \
        --execute "INSERT INTO notes VALUES ('$note'); SELECT * FROM notes" | grep -q "$note"
}

serve_postgresql() {
    start postgresql
    within 60 sql "CREATE USER shop PASSWORD '$PASSWORD'"
    sql 'CREATE TABLE notes (note text); GRANT ALL ON notes TO shop'
}
postgresql_works() {
    PGPASSWORD=$PASSWORD timeout 20 psql --host 127.0.0.1 --port "${1:-5432}" --user shop postgres \
        --command "INSERT INTO notes VALUES ('$(word)')" | grep -q 'INSERT 0 1'
}

redis_works() { local note; note=$(word); redis-cli set note "$note" && [ "$(redis-cli get note)" = "$note" ]; }
memcached_works() { printf 'set note 0 0 2\r\nhi\r\nquit\r\n' | timeout 10 busybox nc 127.0.0.1 11211 | grep -q STORED; }

serve_mqtt() {
    mosquitto_passwd -b -c /etc/mosquitto/passwords anna $PASSWORD
    chown mosquitto /etc/mosquitto/passwords
    printf '%s\n' 'listener 1883' 'password_file /etc/mosquitto/passwords' | write /etc/mosquitto/conf.d/lan.conf
    start mosquitto
}
mqtt_works() {
    local note login=(-h "$address" -u anna -P "$PASSWORD" -t home/lamp); note=$(word)
    timeout 10 mosquitto_pub "${login[@]}" -r -q 1 -m "$note" && [ "$(mosquitto_sub "${login[@]}" -C 1 -W 5)" = "$note" ]
}

# Erlang's idle schedulers spin, which starves the other guests of a small host.
serve_amqp() { calm_erlang; start rabbitmq-server; }
calm_erlang() { echo 'SERVER_ADDITIONAL_ERL_ARGS="+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"' >>/etc/rabbitmq/rabbitmq-env.conf; }
amqp_works() {
    local queue; queue=$(word)
    timeout 10 amqp-declare-queue --queue "$queue" && timeout 10 amqp-publish --routing-key "$queue" --body Welcome &&
        timeout 10 amqp-get --queue "$queue" | grep -q Welcome
}

serve_ldap() {
    printf '%s\n' 'dn: cn=anna,dc=example,dc=test' 'objectClass: person' 'cn: anna' 'sn: Sample' "userPassword: $PASSWORD" |
        runuser -u openldap -- slapadd
    start_script slapd
}
ldap_works() {
    timeout 20 ldapsearch -x -H "ldap://$address" -D cn=anna,dc=example,dc=test -w $PASSWORD -b dc=example,dc=test cn=anna | grep -q 'sn: Sample'
}

serve_smb() {
    add_anna
    echo Welcome | write /srv/share/note
    printf '%s\n' '[share]' 'path = /srv/share' >>/etc/samba/smb.conf
    printf '%s\n' $PASSWORD $PASSWORD | smbpasswd -s -a anna
    start smbd nmbd
}
smb_works() { PASSWD=$PASSWORD timeout 30 smbclient "//$address/share" --user anna --command 'get note -' | grep -q Welcome; }

serve_https() {
    certificate /etc/ssl/site $NAME
    cp /etc/ssl/site.crt $STATE/trusted.crt
    echo '<title>Welcome</title>' | write /usr/share/site/index.html
    nginx_site 'listen 443 ssl;' 'ssl_certificate /etc/ssl/site.crt;' 'ssl_certificate_key /etc/ssl/site.key;' 'include snippets/site-*.conf;'
    start nginx
}
https_works() { ask --fail --cacert $STATE/trusted.crt --resolve "$NAME:443:$address" https://$NAME/ | grep -q Welcome; }

# The jails read the journal, and only note their bans, which needs no firewall. LINE... are further defaults.
serve_fail2ban() {
    printf '%s\n' '[DEFAULT]' 'backend = systemd' 'banaction = dummy' 'bantime = 1d' "$@" \
        '[sshd]' 'enabled = true' '[dovecot]' 'enabled = true' \
        '[postfix]' 'enabled = true' 'journalmatch = _SYSTEMD_UNIT=postfix@-.service + _SYSTEMD_UNIT=postfix.service' | write /etc/fail2ban/jail.d/site.local
}
# A stranger who is banned shows that the jails work. Nobody else may be.
STRANGER=127.0.0.9
stranger_is_banned() {
    ssh -n -b $STRANGER -o BatchMode=yes -o StrictHostKeyChecking=accept-new "stranger@$address" true || true
    grep -q "Ban $STRANGER" /var/log/fail2ban.log
}
nobody_else_is_banned() { fail2ban-client ping && ! grep ' Ban ' /var/log/fail2ban.log | grep -vF $STRANGER; }
