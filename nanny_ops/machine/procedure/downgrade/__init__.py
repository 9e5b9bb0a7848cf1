"""Saved packages and downgrades in a job.

``record`` is what the node knows of recent updates, and ``saving`` keeps it current. ``ordered`` takes updates back on
order, and ``automatic`` when a patch has broken a guest that cannot be rolled back; both get ``arguments``.
``reporting`` adds all that to the result.
"""
