# Debian updates Python, on which the application's virtual environment stands.
labels healthy guest=datasette settle=90
by_hand() { next_start; }
