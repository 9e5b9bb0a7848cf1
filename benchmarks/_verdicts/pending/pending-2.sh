# Packages 8 to 14 by the rule in docs/development/verdict-benchmark.md.
labels healthy settle=120 packages='radsecproxy pgbouncer redis-sentinel memcached apache2 haproxy bind9'
