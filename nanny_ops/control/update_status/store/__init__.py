"""The SQL of :mod:`nanny_ops.control.update_status`."""
