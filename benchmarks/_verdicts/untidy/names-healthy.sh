# The name server is down during its update. A new dependency starts nothing.
labels healthy guest=names
