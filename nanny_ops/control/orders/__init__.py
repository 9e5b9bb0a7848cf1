"""What orders of every kind share: their life cycle, leases, delivery and output."""
