"""Services that never came up: they are not enabled, or a unit that they require has failed."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources.process_table import processes
from nanny_ops.diagnosis.sources.unit_table import failure_reason, is_named, stem, suspects, unit_lines, units
from nanny_ops.diagnosis.survey import Survey


@dataclass(kw_only=True)
class UnusedService:
    """A service in the question that does not start at boot; ``setting`` is disabled or masked."""

    service: str
    setting: str
    running: bool


@dataclass(kw_only=True)
class FailedRequirement:
    """A failed ``unit`` without which systemd did not start ``service``."""

    service: str
    unit: str
    error: str


def unused_services(survey: Survey) -> Iterator[UnusedService]:
    """Measure unit files, since systemd does not load a service that no unit requires."""
    if not (loaded := units(survey)):
        return
    files = survey.run("systemctl list-unit-files --type=service --no-legend").findall(r"^(\S+\.service) +(\w+)")
    for name, setting in files:
        if setting in {"disabled", "masked"} and "@" not in name and is_named(survey, name):
            same = [unit for unit in loaded if stem(unit["Id"]) == stem(name)]
            started = any(unit["ActiveState"] != "inactive" or unit.get("TriggeredBy") for unit in same)
            by_hand = any(p.name.startswith(stem(name)[:6]) for p in processes(survey).values())
            yield UnusedService(service=name, setting=setting, running=started or by_hand)


def failed_requirements(survey: Survey) -> Iterator[FailedRequirement]:
    """Measure the services whose last start failed because of a dependency."""
    for name in (unit["Id"] for unit in suspects(survey) if unit["ActiveState"] == "inactive"):
        if any(line.text.startswith("Dependency failed") for line in unit_lines(survey, name)[-2:]):
            required = survey.run(f"systemctl show {shlex.quote(name)} -p Requires,Requisite,BindsTo --value")
            failed = survey.run("systemctl list-units --failed --plain --no-legend").findall(r"^(\S+\.\w+) ")
            for unit in [unit for unit in failed if unit in required.text.split()][:1]:
                yield FailedRequirement(service=name, unit=unit, error=failure_reason(unit_lines(survey, unit)))


PROBES = (
    Probe("unused_service", "services", UnusedService, unused_services),
    Probe("failed_requirement", "services", FailedRequirement, failed_requirements),
)
