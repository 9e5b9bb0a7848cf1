"""Every router of the control plane."""

from importlib import import_module

from nanny_ops.control.app import SECTIONS

ROUTERS = tuple(import_module(name).router for name in SECTIONS)
