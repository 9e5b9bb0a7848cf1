# Unbound knows the names of a LAN, and chrony tells it the time. Neither reaches its upstream.
labels healthy ordinary settle=90
setup() { serve_unbound; configure_chrony; start chrony; offer_updates unbound chrony; }
works() { dns_works && chronyc tracking; }
