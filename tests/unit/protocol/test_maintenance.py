"""Defaults of a maintenance."""

from nanny_ops.protocol.maintenance import MaintenanceOptions


def test_downtime_and_copies_need_consent() -> None:
    options = MaintenanceOptions()
    assert not any((options.restart_containers, options.with_local_disks, options.allow_downtime))
