"""Patches and their results, holds, reboots, and the other orders that keep one target current."""
