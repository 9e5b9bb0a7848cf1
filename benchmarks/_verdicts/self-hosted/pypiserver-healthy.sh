# Debian updates OpenSSL and Expat, which both Apache and the application have loaded.
labels healthy guest=pypiserver settle=90
by_hand() { next_start; }
