"""Which guests need which others: the name servers, and the servers that connections have shown."""
