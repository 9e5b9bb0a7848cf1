"""The differences that the health check counts, with the seconds that the code lets each of them last."""

from nanny_ops.machine.procedure.health.finding import ONCE_MORE, RETRYING, SILENT, WRONG
from nanny_ops.machine.procedure.health.flapping import OFTEN
from nanny_ops.machine.procedure.health.kinds.services import LOOP
from tools.generated_page import table

#: A difference, and the seconds after which it counts: one time, or the shortest and the longest.
Rows = dict[str, tuple[int, ...]]

_BROKEN_SERVICES: Rows = {
    "A service has failed or stopped.": (ONCE_MORE,),
    f"A service was restarted {LOOP} times and keeps failing.": (RETRYING,),
    "A web page does not respond, or returns a 5xx status other than 503.": (WRONG,),
    "An application shows its setup page instead of its login or content.": (WRONG,),
    "A server fails its [protocol test](#protocol-tests), or a custom check is critical.": (WRONG,),
    "The main process of a service is suspended by a signal.": (WRONG,),
    "A restarted service has moved a public TCP port, or listens only on loopback.": (WRONG,),
    "A restarted service has opened only some of its TCP ports again.": (RETRYING,),
    "A restarted service is idle and opens no port; a longer start timeout extends the wait.": (SILENT,),
}

_LOST_SERVICES: Rows = {
    "A web page returns 403 or 404, is empty, or shows an error, PHP source or the default page.": (WRONG,),
    f"A web page fails intermittently, at least {OFTEN} times.": (2 * WRONG,),
    "A web page returns 503, or fails on a proxy for other machines.": (SILENT,),
    "A restarted service lacks a Unix socket or UDP port, or another service a public TCP port below 10000.": (
        WRONG,
        SILENT,
    ),
    "A restarted service has closed a local TCP port that a proxy still uses.": (WRONG,),
    "A newly enabled service fails because its port is in use; it may take the port at the next boot.": (
        ONCE_MORE,
        RETRYING,
    ),
    "A server fails a later step of its protocol test, or its new certificate is expired or has wrong names.": (WRONG,),
    "A port no longer accepts its queued connections, or a mount is missing.": (RETRYING,),
    "A log shows that regular requests, which used to succeed, are now refused.": (RETRYING, SILENT),
    "A job that succeeded within two minutes before the patch fails repeatedly.": (RETRYING,),
    "An enabled timer or worker has stopped, an enabled unit has failed, or a unit is no longer enabled.": (ONCE_MORE,),
    "A running service fails its configuration test.": (ONCE_MORE,),
    "A service, socket, timer or cron job lacks its program, script, library, user or environment file.": (ONCE_MORE,),
    "A virtual environment or a native module would fail at the next start.": (ONCE_MORE,),
}

_DEGRADED_SERVICES: Rows = {
    "Any other listener is closed, or a local socket has a new name.": (WRONG, RETRYING),
    "A web page or a custom check failed briefly and recovered.": (WRONG, 2 * WRONG),
    "A [frequent path](#web-pages) of a site fails.": (WRONG, SILENT),
    "A custom check warns, or a secondary process of a service is suspended.": (WRONG,),
    "A service keeps exiting without an error, or no longer logs its regular activity.": (RETRYING,),
    "The clients of a restarted MQTT or AMQP broker, or of an unknown service with three or more, stay away.": (
        SILENT,
    ),
    "A service keeps writing new errors to the journal or to its log file.": (RETRYING,),
    "A service logs a new permanent error, such as a missing module or a failed migration.": (ONCE_MORE,),
    "A timer or worker has stopped while the update has enabled a new unit, or another job has failed.": (ONCE_MORE,),
}

_BROKEN_CONTAINERS: Rows = {
    "A container that was recreated has exited, or Docker cannot start a container.": (ONCE_MORE,),
    "A job, such as a migration, fails with its new image.": (ONCE_MORE,),
    "A container with a restart policy is not back after a restart of the engine or the guest.": (RETRYING,),
    f"A container was restarted {LOOP} times and keeps failing, with or without a healthcheck.": (RETRYING,),
    "A container that was healthy is unhealthy, and a container was restarted.": (RETRYING,),
    "A restarted container no longer listens behind a published port, or on any port.": (RETRYING, SILENT),
}

_LOST_CONTAINERS: Rows = {
    "A container that was healthy is unhealthy, and no container was restarted.": (RETRYING,),
    "After an update of Docker, containerd or runc, a new container cannot be started.": (ONCE_MORE,),
}

_DEGRADED_CONTAINERS: Rows = {
    "A container without a restart policy went down with the engine; a rollback would not start it either.": (
        RETRYING,
    ),
    "A container is unhealthy for another reason, has closed one of its ports, or was stopped meanwhile.": (
        RETRYING,
        SILENT,
    ),
}


def _table(broken: Rows, lost: Rows, degraded: Rows) -> str:
    rows = [
        (difference, f"{' to '.join(map(str, seconds))} s", result)
        for result, differences in (("`broken`", broken), ("partial failure", lost), ("`degraded`", degraded))
        for difference, seconds in differences.items()
    ]
    return table(("change", "must last", "result"), rows)


def services() -> str:
    """Return the table for services, ports and pages."""
    return _table(_BROKEN_SERVICES, _LOST_SERVICES, _DEGRADED_SERVICES)


def containers() -> str:
    """Return the table for Docker's containers."""
    return _table(_BROKEN_CONTAINERS, _LOST_CONTAINERS, _DEGRADED_CONTAINERS)
