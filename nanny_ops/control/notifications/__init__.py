"""Notifications: ``rule`` selects fleet events, ``message`` formats them, ``outbox`` queues, ``sender`` delivers."""
