"""Schedules, which start work in each occurrence of a window, and the agents' offline copies of them."""
