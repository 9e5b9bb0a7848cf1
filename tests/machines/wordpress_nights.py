"""Play two runs of a careful schedule on a WordPress: Debian's updates, and then a harmful one.

``python -m tests.machines.wordpress_nights HOME`` runs in the namespaces of ``benchmarks._verdicts.site.run_apart``.
"""

import json
import os
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from benchmarks._verdicts.scenario import load_all
from benchmarks._verdicts.site import Site, site
from benchmarks._verdicts.trial import READY, Guest
from nanny_ops.lab.images.image import cache_dir

PACKAGES = "apache2 libapache2-mod-php8.2 mariadb-server wordpress"


def answer(opened: Site, *words: str) -> Any:
    return json.loads(opened.command(*words, "--json").stdout)


def versions(guest: Guest) -> dict[str, str]:
    return dict(line.split() for line in guest.lines(f"dpkg-query --show {PACKAGES}"))


def night(opened: Site, guest: Guest) -> dict[str, Any]:
    before = versions(guest)
    opened.await_report(guest.vmid)
    ran = opened.command("schedule", "run", "weekly", "--watch")
    (target,) = answer(opened, "report", "weekly")["targets"]
    return {
        "output": ran.stdout + ran.stderr,
        "target": target,
        "report": answer(opened, "patch", "show", target["order_id"])["report"],
        "serves": guest.does(f"within {READY} works"),
        "updated": [name for name, version in versions(guest).items() if version != before[name]],
        "pending": guest.pending(),
    }


def main(home: Path) -> None:
    (scenario,) = [one for one in load_all() if one.name == "wordpress"]
    image = scenario.image(cache_dir(dict(os.environ)))
    with site(home, 1) as opened, opened.product(home, 1), (home / "guests.log").open("w", buffering=1) as log:
        guest = Guest(opened, opened.lab.real_vmids()[0], scenario, log)
        guest.set_up(image)
        opened.await_report(guest.vmid)
        day = f"{datetime.now(UTC) + timedelta(days=3):%a}".lower()  # its own window must not open meanwhile
        opened.command("schedule", "add", "weekly", day, "02:00", "--vmid", str(guest.vmid)).check_returncode()
        first = night(opened, guest)
        guest.must("offer_harm", "publish")
        (home / "nights.json").write_text(json.dumps([first, night(opened, guest)], indent=2))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
