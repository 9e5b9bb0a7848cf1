"""The pages of the console of :mod:`nanny_ops.control.windows`."""
