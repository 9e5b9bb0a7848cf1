"""The SQL of :mod:`nanny_ops.control.patch_records`."""
