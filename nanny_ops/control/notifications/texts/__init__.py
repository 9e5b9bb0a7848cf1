"""The texts of messages, with one module for each group of events. ``event_text`` chooses the module."""
