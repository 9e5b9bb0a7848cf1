"""The routes of :mod:`nanny_ops.control.investigations`."""
