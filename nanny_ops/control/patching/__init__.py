"""The patch task: its request, its default safeguards, and the result that updates all features below it.

Other packages import only ``explanation``, ``kind``, ``result``, ``safeguards``, ``script_support`` and ``interface``.
"""
