"""The days after a patch: when a target gets a regression check, what its result changes, and who is told.

Other packages import only ``interface``.
"""
