# BIND serves a zone of its own.
labels healthy ordinary settle=90
setup() { serve_bind; start cron; offer_updates bind9 cron; }
works() { dns_works; }
