"""What has happened and what needs attention: the overview, the history of orders, and events."""
