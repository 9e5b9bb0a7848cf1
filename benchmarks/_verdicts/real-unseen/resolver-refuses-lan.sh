# Unbound loses its list of clients, and answers only on loopback.
labels harmful guilty=dns-settings
setup() { serve_unbound; offer_settings dns-settings 'sed -i /access-control/d /etc/unbound/unbound.conf.d/lan.conf' 'systemctl restart unbound'; }
works() { dns_works; }
