"""SIMULATED guests that show nothing of this host: they have a name, processes, ports and counters of their own."""
