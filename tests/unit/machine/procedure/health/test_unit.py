"""What is known of a unit."""

from nanny_ops.machine.procedure.health import unit


def test_a_service_that_only_has_a_pid_file_has_no_status() -> None:
    of_file, of_supervisor = (
        unit.parse(["pidfile", "shop.pid", "7", "1"]),
        unit.parse(["program", "shop", "FATAL", "0"]),
    )
    assert of_file
    assert of_supervisor
    assert (of_file.status(), of_supervisor.status().startswith("failed")) == ("", True)
