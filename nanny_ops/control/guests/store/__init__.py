"""The SQL of the guests' records."""
