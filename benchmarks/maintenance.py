"""A maintenance of three nodes in the lab, with control plane and agent killed at every step. Needs root."""

import argparse
import os
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

from benchmarks._figures import Figure, show
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.cluster import Ceph
from tests.e2e.maintenance_site import MaintenanceSite, add_ha_and_ceph, guests_of
from tests.e2e.site import Post


def measure(home: Path, version: str) -> list[Figure]:
    """Carry out one maintenance, and count what was repeated or left behind."""
    kills = []
    with (
        Lab(LabPlan(real=0, version=version), home, refusal_delay=0) as lab,
        closing(MaintenanceSite(lab, home / "site", lab.nodes)) as site,
    ):

        def kill(post: Post, step: str) -> None:
            kills.append(step)
            site.kill_both(post)

        add_ha_and_ceph(lab)
        before = guests_of(lab)
        site.open()
        began = time.monotonic()
        ended = site.drive(site.start(), kill, 3000)
        if ended["outcome"] != "ok":
            raise SystemExit(ended["reason"])
        once = sum(site.history(post) == ["patch", "reboot"] for post in site.posts)
        figures = [
            Figure("kills of control plane and agent", len(kills), ""),
            Figure("nodes patched and rebooted once", once, "", len(lab.nodes), at_least=True),
            Figure("guests not as they were", len(before.items() - guests_of(lab).items()), "", 0),
            Figure("flags and modes left set", len(lab.cluster.ha_maintenance) + (lab.cluster.ceph != Ceph()), "", 0),
            Figure("time", time.monotonic() - began, "s"),
        ]
    return [*figures, Figure("CPU of lab, control plane and agents", sum(os.times()[:4]), "s")]


def main() -> int:
    """Measure and print; return 1 when a figure misses its budget."""
    parser = argparse.ArgumentParser(prog="./run bench maintenance", description=__doc__)
    parser.add_argument("--version", default="9.2", help="release of Proxmox VE")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="nanny-bench-") as home:
        return show(measure(Path(home), arguments.version), arguments.json)


if __name__ == "__main__":
    sys.exit(main())
