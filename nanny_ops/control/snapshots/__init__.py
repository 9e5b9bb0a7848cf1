"""The snapshots and backups of patches: their storage, their retention and removal, and rollbacks to them.

Other packages import only ``backup_storage``, ``forecast_protection``, ``need``, ``prune``, ``rollback`` and
``interface``.
"""
