"""Saved packages and downgrades in a job.

``record`` is what the node knows of recent updates, and ``saving`` keeps it current. ``ordered`` takes updates back on
order, and ``automatic`` when a patch has broken a guest; both get ``arguments``.
``image_saving`` and ``images`` do the same for images, which go back only on order.
A step of a search also reinstalls updates by ``restoring``, gets its snapshot from ``search_protection``, and ends
with ``search_step``. All three ways of downgrading protect the guest's data by ``data_guard``.
``dependencies`` and ``relations`` tell the search which updates need each other.
``reporting`` adds all that to the result.
"""
