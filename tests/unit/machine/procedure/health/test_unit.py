"""What is known of a unit."""

from nanny_ops.machine.procedure.health import unit


def test_a_status_has_only_what_was_read() -> None:
    of_file, of_supervisor = (
        unit.parse(["pidfile", "shop.pid", "7", "1"]),
        unit.parse(["program", "shop", "FATAL", "0"]),
    )
    assert of_file
    assert of_supervisor
    assert (of_file.status(), of_supervisor.status()) == ("", "failed (failed)")
