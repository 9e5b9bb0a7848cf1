# Debian updates libraries that the application's interpreter has loaded.
labels healthy guest=radicale settle=90
by_hand() { next_start; }
