"""The stored request, report and verdict of a patch, and where images, updaters and downgrades differ.

Other packages import only ``downgrade``, ``image``, ``options``, ``spec``, ``store.patch_store``, ``updater``,
``verdict`` and ``interface``.
"""
