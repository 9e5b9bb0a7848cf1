# Debian updates libraries that Node.js has loaded.
labels healthy guest=verdaccio settle=90
by_hand() { next_start; }
