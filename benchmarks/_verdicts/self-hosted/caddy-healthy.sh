# Debian updates nginx, which restarts behind the application, and OpenSSL.
labels healthy guest=caddy settle=90
by_hand() { next_start; }
