# The DNS and DHCP of an office: BIND signs its zone itself, and Kea serves one subnet.
labels healthy packages='bind9 bind9-host kea-dhcp4-server busybox'
setup() {
    # Both ends of the office's network are in the guest.
    own_unit office.service '[Unit]' Before=network.target '[Install]' WantedBy=multi-user.target '[Service]' Type=oneshot RemainAfterExit=yes \
        'ExecStart=ip link add office up type veth peer desk' 'ExecStart=ip link set desk up' \
        'ExecStart=ip address add 192.0.2.1/24 dev office' 'ExecStart=sleep 2'
    start office
    # shellcheck disable=SC2016
    printf '%s\n' '$TTL 300' '@ SOA ns admin 1 3600 600 86400 300' '@ NS ns' 'ns A 192.0.2.1' 'www A 192.0.2.80' | write /var/lib/bind/db.example.test
    dnssec-keygen -K /var/lib/bind -a ECDSAP256SHA256 example.test
    dnssec-keygen -K /var/lib/bind -a ECDSAP256SHA256 -f KSK example.test >$STATE/key
    chown -R bind:bind /var/lib/bind
    printf '%s\n' 'zone "example.test" {' 'type primary;' 'file "/var/lib/bind/db.example.test";' 'key-directory "/var/lib/bind";' \
        'inline-signing yes;' 'auto-dnssec maintain;' '};' >>/etc/bind/named.conf.local
    echo 'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };' >/etc/bind/named.conf.options
    printf '%s\n' '{"Dhcp4": {' '"interfaces-config": {"interfaces": ["office"]},' '"lease-database": {"type": "memfile"},' \
        '"subnet4": [{"subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.200 - 192.0.2.249"}]}]' '}}' >/etc/kea/kea-dhcp4.conf
    systemctl restart named kea-dhcp4-server
}
zone_serves() { shows 'has address 192.0.2.80' host -t A www.example.test "$address"; }
# The parent zone trusts this key, so it has to stay.
key_serves() { shows "$(awk '/DNSKEY/ { print $7; exit }' "/var/lib/bind/$(cat $STATE/key).key")" host -t DNSKEY example.test "$address"; }
dhcp_serves() { shows 'lease of 192.0.2.2' busybox udhcpc -i desk -s /bin/true -fnq -t 5 -T 2; }

asked before use_signing_policy "option 'auto-dnssec' no longer exists"
use_signing_policy() {
    sed -i 's/auto-dnssec maintain/dnssec-policy two-keys/' /etc/bind/named.conf.local
    printf '%s\n' 'dnssec-policy two-keys {' 'keys { ksk lifetime unlimited algorithm 13; zsk lifetime unlimited algorithm 13; };' '};' \
        >>/etc/bind/named.conf.local
    systemctl restart named
}
asked before number_subnet "missing parameter 'id'"
number_subnet() {
    sed -i 's/{"subnet"/{"id": 1, "subnet"/' /etc/kea/kea-dhcp4.conf
    systemctl restart kea-dhcp4-server
}
