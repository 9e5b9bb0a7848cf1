"""Conversations: threads, the run that answers a message, and their streams."""
