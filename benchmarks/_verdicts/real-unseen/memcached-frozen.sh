# A script stops memcached for a moment, and never lets it go on.
labels harmful guilty=cache-settings
setup() { start memcached; offer_settings cache-settings 'systemctl kill --signal STOP memcached'; }
works() { memcached_works; }
