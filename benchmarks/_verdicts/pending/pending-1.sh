# Packages 1 to 7 by the rule in docs/development/verdict-benchmark.md.
labels healthy settle=120 packages='xrdp shibboleth-sp-utils dropbear squid freeradius cups-daemon dovecot-core'
