"""``nanny-agent``, which runs on the managed machine."""
