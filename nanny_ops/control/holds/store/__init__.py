"""The SQL of :mod:`nanny_ops.control.holds`."""
