"""The import path that earlier releases had for :mod:`nanny_ops.lab.images.machine_image`."""

from nanny_ops.lab.images.machine_image import NETWORK, OFF, PACKAGES, machine_image

__all__ = ["NETWORK", "OFF", "PACKAGES", "machine_image"]
