"""Reboots of hosts and guests, the check of a host's kernel, and restarts of services.

Other packages import only ``kernel`` and ``interface``.
"""
