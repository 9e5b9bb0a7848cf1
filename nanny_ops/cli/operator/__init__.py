"""``nanny-ops``, the command line of operators. A feature is a folder."""
