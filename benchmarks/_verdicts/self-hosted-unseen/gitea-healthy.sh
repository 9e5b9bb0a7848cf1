# Debian updates Redis, which restarts under the running application, and Git.
labels healthy guest=gitea settle=90
by_hand() { next_start; }
