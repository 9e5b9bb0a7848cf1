"""Saved packages and downgrades in a job.

``record`` is what the node knows of recent updates, and ``saving`` keeps it current. ``ordered`` takes updates back on
order, and ``automatic`` when a patch has broken a guest that cannot be rolled back; both get ``arguments``.
``image_saving`` and ``images`` do the same for images, which go back only on order.
``reporting`` adds all that to the result.
"""
