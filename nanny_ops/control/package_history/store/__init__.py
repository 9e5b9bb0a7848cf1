"""The SQL of :mod:`nanny_ops.control.package_history`."""
