"""Whether a patch may begin, for all ways that start one. ``rules`` has the table, and ``patch_gate`` applies it."""
