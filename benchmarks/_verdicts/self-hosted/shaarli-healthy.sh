# Debian updates PHP, which runs the application.
labels healthy guest=shaarli settle=90
by_hand() { next_start; }
