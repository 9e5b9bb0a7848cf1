"""The installed packages and pending updates of each target, and the scans that keep them current.

Other packages import only ``cve``, ``package``, ``package_pattern``, ``scheduled_scan``, ``status_update``,
``store.offered_store``, ``store.package_store`` and ``interface``.
"""
