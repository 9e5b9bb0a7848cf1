"""The functions and records of the private modules of ``reboots`` that other packages use."""

from nanny_ops.control.reboots.reboot import RebootKind
from nanny_ops.control.reboots.reboot_overrun import LATE_REBOOT_REPORT, announce_overdue_reboots
from nanny_ops.control.reboots.restart import RestartKind
from nanny_ops.control.reboots.store.reboot_store import list_unconfirmed_reboots

__all__ = ["LATE_REBOOT_REPORT", "RebootKind", "RestartKind", "announce_overdue_reboots", "list_unconfirmed_reboots"]
