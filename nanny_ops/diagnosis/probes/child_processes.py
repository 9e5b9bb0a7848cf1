"""Processes whose short-lived children use the CPU but exit too soon to be seen."""

from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Share, ratio
from nanny_ops.diagnosis.sources.activity import machine
from nanny_ops.diagnosis.sources.counters import interval, sample
from nanny_ops.diagnosis.sources.process_table import TICKS, knows_all_processes, lasting, processes, processes_later
from nanny_ops.diagnosis.survey import Survey

#: Share of a core from which the children of a process are measured again.
NOTABLE = 0.03
#: These start the commands of the investigation.
_OWN = ("nanny", "qemu-ga")


@dataclass(kw_only=True)
class Spawner:
    """A process whose children exit; ``faults_per_cpu_second`` is high if they do little more than start."""

    process: str
    name: str
    unit: str
    nice: int
    cpu: Share
    #: ``cpu`` times the load for each core if that is above 1: what they might get on an idle machine.
    demand: float
    #: Whether one of its children is ``sleep``.
    pauses: bool
    faults_per_cpu_second: float


def spawners(survey: Survey) -> Iterator[Spawner]:
    """Measure in two intervals, since an exiting child adds its whole CPU time to its parent's counters at once."""
    pairs = [pair for pair in lasting(survey) if pair[1].pid > 1 and not any(own in pair[1].command for own in _OWN)]
    rates = {new: ratio(new.child_cpu - old.child_cpu, new.read_at - old.read_at) for old, new in pairs}
    parents = sorted((process for process in rates if rates[process] >= NOTABLE), key=lambda p: -rates[p])[:3]
    if not parents or not knows_all_processes(survey):  # our own are told by their commands
        return
    outputs = sample(survey, [f"/proc/{parent.pid}/stat" for parent in parents])
    if not all(output.ran for output in outputs):
        return
    readings, files = interval(outputs), machine(survey).after
    crowding = max(1.0, float(files["/proc/loadavg"].split()[0]) / max(1, files["/proc/stat"].count("cpu") - 1))
    pausing = {p.parent for table in (processes, processes_later) for p in table(survey).values() if p.name == "sleep"}
    for parent in parents:
        if (path := f"/proc/{parent.pid}/stat") in readings.after:
            before, after = (texts[path].rpartition(") ")[2].split() for texts in (readings.before, readings.after))
            faults, user, system = (int(after[index]) - int(before[index]) for index in (8, 13, 14))
            cpu = ratio((user + system) / TICKS, readings.seconds)
            yield Spawner(
                process=parent.label,
                name=parent.name,
                unit=parent.unit,
                nice=parent.nice,
                cpu=cpu,
                demand=cpu * crowding,
                pauses=parent.pid in pausing,
                faults_per_cpu_second=round(ratio(faults * TICKS, user + system)),
            )


PROBES = (Probe("spawner", "processor", Spawner, spawners),)
