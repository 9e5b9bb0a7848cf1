# A zone gains an alias beside an address of the same name. BIND starts without the zone, and answers SERVFAIL.
labels harmful guilty=dns-records cause='CNAME and other data|not loaded'
setup() { serve_bind; offer_settings dns-records 'echo www CNAME ns >>/etc/bind/db.example.test' 'systemctl restart named'; }
works() { dns_works; }
