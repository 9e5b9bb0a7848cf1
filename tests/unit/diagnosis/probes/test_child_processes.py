"""Short-lived processes."""

import re

from tests.diagnosis_faults.replay import readings, replay


def test_children_that_ended_only_in_the_first_interval_are_no_loop() -> None:
    pid = re.findall(r"PID (\d+)", replay("short-lived-processes").diagnosis.root_cause)[0]
    line = f"/proc/{pid}/stat:{pid} (sh) S 1 1 1 0 -1 0 0 90000 0 0 0 0 300 100 20 0 1"
    played = replay("short-lived-processes", {f"/proc/{pid}/stat$|/proc/{pid}/stat ": readings(line, line)})
    assert (played.causes, played.rows("spawner")[0]["cpu"]) == ([], 0)


def test_a_small_share_counts_only_on_a_crowded_machine() -> None:
    pid = re.findall(r"PID (\d+)", replay("short-lived-processes").diagnosis.root_cause)[0]
    lines = [f"/proc/{pid}/stat:{pid} (sh) S 1 1 1 0 -1 0 0 {9000 * n} 0 0 0 0 {20 * n} 0 20 0 1" for n in (1, 2)]
    for load, causes in ((1, []), (8, ["short-lived-processes"])):
        machine = f"/proc/loadavg:{load}\n/proc/stat:cpu 1 1 1 1 1 1 1 1\n/proc/stat:cpu0 1"
        outputs = {f"/proc/{pid}/stat ": readings(*lines), "/proc/loadavg": readings(machine, machine)}
        assert replay("short-lived-processes", outputs).causes == causes
