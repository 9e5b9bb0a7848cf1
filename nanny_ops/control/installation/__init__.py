"""What is wrong with nanny-ops itself and which command mends it, for the overview and for messages."""
