"""The command lines: nanny-ops for operators, nanny-agent for nodes."""
