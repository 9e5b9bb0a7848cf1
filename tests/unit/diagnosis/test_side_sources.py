"""What only adds detail to a measure may be unreadable, and what was not read is not called healthy."""

import pytest

from tests.diagnosis_faults.play import FAULTS
from tests.diagnosis_faults.replay import CONTAINER, MACHINE, replay

CLOCK, LOGS, UNITS = "^date", "^journalctl|^find /var/log|^tail|dpkg.log", "^systemctl"
PROCESSES, NODE = "-f 1-30|cmdline", "^pvesh"
REFUSED = {"status": "refused", "error": "Not in the policy."}
#: For a fault, the sources that its cause does not depend on.
SIDE_SOURCES = {
    "disk-full": [CLOCK, LOGS, UNITS, PROCESSES, NODE, "^du"],
    "inodes-exhausted": [CLOCK, LOGS, PROCESSES],
    "filesystem-read-only": [CLOCK, LOGS, PROCESSES, NODE],
    "permission-denied": [CLOCK, PROCESSES, "uid_map|mountinfo", "^journalctl"],
    "oom-kill-at-limit": [CLOCK, PROCESSES],
    "cpu-loop": [CLOCK, LOGS, UNITS],
    "dns-down": [CLOCK, LOGS, PROCESSES],
    "dpkg-interrupted": [CLOCK, LOGS],
    "loopback-only": [CLOCK, LOGS, PROCESSES],
    "accept-queue-full": [CLOCK, PROCESSES],
    "backend-down": [CLOCK, UNITS, PROCESSES],
    "service-failed": [CLOCK, LOGS],
    "port-filtered": [CLOCK, PROCESSES, "^iptables"],
    "interface-missing": [CLOCK, "operstate"],
    "database-lock-queue": [CLOCK, LOGS],
}


@pytest.mark.parametrize("name", SIDE_SOURCES)
def test_a_cause_is_found_without_its_side_sources(name: str) -> None:
    for unreadable in (REFUSED, "?\n"):
        assert FAULTS[name].rule in replay(name, {"|".join(SIDE_SOURCES[name]): unreadable}).causes, unreadable


@pytest.mark.parametrize(
    ("base", "source", "subjects"),
    [
        (CONTAINER, LOGS, ["logs", "file permissions", "outgoing connections"]),
        (MACHINE, "^journalctl", ["logs", "file permissions"]),
        (CONTAINER, "/proc/locks", ["process states"]),
        (CONTAINER, PROCESSES, ["processor", "disk I/O"]),
        (MACHINE, "^iptables", ["firewall"]),
    ],
)
def test_unreadable_source_is_not_reported_as_healthy(base: str, source: str, subjects: list[str]) -> None:
    before, after = (
        {line.partition(":")[0] for line in replay(base, outputs).diagnosis.healthy}
        for outputs in ({}, {source: REFUSED})
    )
    assert set(subjects) <= before - after


def test_a_value_that_is_unknown_is_not_healthy() -> None:
    played = replay(MACHINE, {"network/interfaces": "auto eth0\niface eth0 inet dhcp", "operstate": ""})
    assert "(unknown)" not in str(played.diagnosis.healthy)
    assert "network interfaces" in str(played.diagnosis.unchecked)
