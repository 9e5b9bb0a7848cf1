"""Which guests need which others: the servers of names and storages, and those that connections have shown."""
