# A harmless default changes, and so does a library of Redis.
labels healthy guest=sessions
