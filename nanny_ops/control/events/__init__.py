"""The event log, the events of the fleet, and the bus that says when there are more."""
