"""Notifications: ``rule`` selects fleet events, ``message`` words them, ``outbox`` queues, ``sender`` delivers."""
