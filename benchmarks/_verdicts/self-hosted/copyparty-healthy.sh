# Debian updates libraries that the application's interpreter has loaded.
labels healthy guest=copyparty settle=90
by_hand() { next_start; }
