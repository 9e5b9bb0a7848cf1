# Debian updates libraries that Node.js has loaded.
labels healthy guest=node-red settle=90
by_hand() { next_start; }
