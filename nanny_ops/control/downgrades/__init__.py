"""Downgrades that an admin orders: the list of recent updates, the plan, and the order with its steps."""
